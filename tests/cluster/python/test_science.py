"""Scientific libraries give their serial results on a remote host, without a warning."""

import pytest

from python_site import need

SCRIPTS = {
    'emcee': '''
        import emcee, numpy
        observed = None
        def log_probability(x):
            return -0.5 * numpy.sum((x - observed) ** 2)
        def sample(pool):
            numpy.random.seed(1)
            sampler = emcee.EnsembleSampler(8, 2, log_probability, pool=pool)
            sampler.run_mcmc(numpy.random.randn(8, 2), 20)
            return sampler.get_chain()
        if __name__ == '__main__':
            observed = numpy.array([1.0, 2.0])  # a global variable, as emcee's manual advises
            with Pool(options=OPTIONS, inherit=True) as pool:
                assert numpy.array_equal(sample(pool), sample(None))
        ''',
    'numba': '''
        import numba, numpy
        SCALE = 3
        @numba.njit(cache=True)
        def total(values):
            return (values * SCALE).sum()
        def work(n):
            return total(numpy.arange(n))
        if __name__ == '__main__':
            wanted = list(map(work, range(6)))
            with start() as executor:
                assert list(executor.map(work, range(6))) == wanted
                assert executor.submit(total, numpy.arange(5)).result() == wanted[5]
        ''',
    'astropy': '''
        import joblib
        def convert(degrees):
            from astropy import coordinates, log, units
            log.debug('converting')
            return coordinates.SkyCoord(degrees * units.deg, 10 * units.deg).galactic.l.deg
        if __name__ == '__main__':
            wanted = list(map(convert, range(4)))
            with start() as executor:
                assert list(executor.map(convert, range(4))) == wanted
            with joblib.parallel_backend('peerexec', options=OPTIONS):
                assert joblib.Parallel(2)(map(joblib.delayed(convert), range(4))) == wanted
        ''',
    'xgboost': '''
        import numpy, xgboost
        x = numpy.random.default_rng(1).random((300, 5))
        def train(depth):
            data = xgboost.DMatrix(x, x.sum(axis=1), nthread=1)
            return xgboost.train({'max_depth': depth, 'nthread': 1}, data, 10)
        def predict(model):
            return model.predict(xgboost.DMatrix(x, nthread=1)).tolist()
        if __name__ == '__main__':
            with start() as executor:
                found = [executor.submit(predict, executor.submit(train, depth)) for depth in (2, 3)]
                assert [future.result() for future in found] == [predict(train(depth)) for depth in (2, 3)]
        ''',
    'scipy': '''
        from scipy import optimize
        def cost(x):
            return optimize.rosen(x)
        def minimize(workers):
            return optimize.differential_evolution(cost, [(0, 2)] * 3, seed=1, maxiter=10, updating='deferred',
                                                   workers=workers).x.tolist()
        if __name__ == '__main__':
            with Pool(options=OPTIONS) as pool, start() as executor:
                assert minimize(pool.map) == minimize(executor.map) == minimize(1)
        ''',
}


@pytest.mark.parametrize('library', SCRIPTS)
def test_a_library_gives_its_serial_result(remote, library):
    need(library, 'joblib')
    assert remote.run('\n        from peerexecutor import Pool' + SCRIPTS[library], timeout_s=300) == ''
