"""The submitter of the workload "search" of speedup.py: a warm grid search of scikit-learn, through a joblib backend.

    speedup_search.py RESULT_FILE N_HOSTS N_FITS peerexec OPTION...
    speedup_search.py RESULT_FILE N_HOSTS N_FITS dask ADDRESS

It follows the protocol of speedup_commands.GATE, and is ready when every host has run a fit."""

from __future__ import annotations

import importlib
import json
import os
import sys
import time
import zlib
from typing import Any

FOLDS, FIT_S = 5, 0.1
joblib, datasets, model_selection, svm = map(importlib.import_module,
                                             ['joblib', 'sklearn.datasets', 'sklearn.model_selection', 'sklearn.svm'])


class TimedSVC(svm.SVC):  # type: ignore[name-defined]
    def fit(self, *data: Any) -> TimedSVC:
        self.began_ = time.thread_time()
        return super().fit(*data)


def score(model: TimedSVC, *data: Any) -> dict[str, float]:
    return {'accuracy': model.score(*data), 'cpu_s': time.thread_time() - model.began_,
            'host': zlib.crc32(os.uname().nodename.encode())}


def search(data: Any, n_fits: int, n_jobs: int) -> dict[str, list[float]]:
    """Return each score of each fit."""
    grid = {'C': [1 + index / 100 for index in range(-(n_fits // -FOLDS))]}
    found = model_selection.GridSearchCV(TimedSVC(), grid, scoring=score, refit=False, cv=FOLDS, n_jobs=n_jobs,
                                         error_score='raise').fit(*data).cv_results_
    return {name: [value for fold in range(FOLDS) for value in found[f'split{fold}_test_{name}'].tolist()]
            for name in ('accuracy', 'cpu_s', 'host')}


def make_data() -> Any:
    """Return so many samples that a fit and its scoring take FIT_S. That time grows with their square."""
    def make(n_samples: int) -> Any:
        return datasets.make_classification(n_samples, 20, flip_y=0.3, random_state=1)

    n_samples = 1000
    for _ in range(2):
        n_samples = round(n_samples * (FIT_S / min(search(make(n_samples), FOLDS, 1)['cpu_s'])) ** 0.5)
    return make(n_samples)


def main(path: str, n_hosts: int, n_fits: int, backend: str, words: list[str]) -> None:
    data = make_data()
    if backend == 'dask':
        client = importlib.import_module('distributed').Client(words[0])
        client.wait_for_workers(n_hosts)
    else:
        importlib.import_module('peerexecutor')
    with joblib.parallel_backend(backend, **({} if backend == 'dask' else {'program': words[0], 'options': words[1:]})):
        hosts: set[float] = set()
        while len(hosts) < n_hosts:
            hosts.update(search(data, 2 * n_hosts, -1)['host'])
        print(flush=True)
        input()
        found = search(data, n_fits, -1)
        print(0, flush=True)
        input()
    is_right = found['accuracy'] == search(data, n_fits, 1)['accuracy']
    with open(path, 'w') as file:
        json.dump({'fits_cpu_s': sum(found['cpu_s']), 'is_right': is_right}, file)
    print(flush=True)


if __name__ == '__main__':
    # Workers import this module by its name, as they would a library's estimator.
    importlib.import_module('speedup_search').main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4],
                                                   sys.argv[5:])
