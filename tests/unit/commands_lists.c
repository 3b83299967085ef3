/* The export lists: the default one, the saved one, secrets below both, and the advice that names them. */
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/files/lists.h"
#include "commands/files/rules.h"
#include "commands_tree.h"

/* `wanted` has r for FILE_READS, w for FILE_WRITES, n for FILE_TAKES_NEW and d for FILE_IS_DISPOSABLE, or is "hidden".
 * The paths are relative to the home directory. */
static void expect (const char *wanted, const char *const *paths)
{
    facts of = {.command = tree_command};
    for (; *paths; paths++) {
        char got[16], path[PATH_MAX];
        pxi_format (path, sizeof path, "%s%s", **paths == '/' ? "" : "/home/", *paths);
        uint32_t flags = facts_look (&of, tree_path (path)).flags;
        pxi_format (got, sizeof got, "%s%s%s%s%s", flags & FILE_IS_HIDDEN ? "hidden" : "",
                    flags & FILE_READS ? "r" : "", flags & FILE_WRITES ? "w" : "",
                    flags & FILE_TAKES_NEW ? "n" : "", flags & FILE_IS_DISPOSABLE ? "d" : "");
        cr_expect_str_eq (got, wanted, "%s is \"%s\", not \"%s\"", *paths, got, wanted);
    }
    facts_close (&of);
}

#define EXPECT(wanted, ...) expect (wanted, LIST (__VA_ARGS__))
/* Run a script in the home directory, in which `f FILE...` makes files with their directories. */
#define IN_HOME(script)                                                                            \
    cr_assert (tree_shell ("cd ..; f () { for f; do mkdir -p \"$(dirname \"$f\")\"; echo x "       \
                           ">\"$f\"; done; };" script))
#define SAVE(lines) IN_HOME ("printf '" lines "' >.config/peerexec/exports")

TreeTest (commands_lists, defaults_export_settings_toolchains_and_named_data)
{
    IN_HOME ("f .gitconfig .config/git/ignore .config/other/x "
             "R/x86_64-pc-linux-gnu-library/4.2/p/R/p R/notes "
             ".m2/repository/a.jar $T/data/1/db $T/data/2/db $T/data/3/db $T/data/cargo/registry/x "
             "$T/data/cargo/credentials.toml $T/data/config/git/config $T/data/config/other/x");
    tree_begin_job ("",
                    LIST ("BLASTDB=%/data/1:%/home::%/data/2:%/home/.config:%/home/.aws",
                          "OTHER=%/data/3", "CARGO_HOME=%/data/cargo",
                          "XDG_CONFIG_HOME=%/data/config"),
                    NULL);
    EXPECT ("r", ".gitconfig", ".config/git/ignore", "R/x86_64-pc-linux-gnu-library/4.2/p/R/p",
            ".m2/repository/a.jar", ".m2/repository/new", "/data/1/db", "/data/2/db",
            "/data/config/git/config");
    EXPECT ("rd", "/data/cargo/registry/x");
    EXPECT ("hidden", ".config/other/x", "R/notes", "/data/3/db", "other/diary", ".aws/credentials",
            "/data/cargo/credentials.toml", "/data/config/other/x");
}

TreeTest (commands_lists, settings_may_be_links_into_a_repository)
{
    IN_HOME (
        "f dotfiles/gitconfig dotfiles/fonts dotfiles/netrc dotfiles/notes dotfiles/more .ignored; "
        "mkdir -p .config/fontconfig/conf.d; ln -s dotfiles/gitconfig .gitconfig; ln -s "
        "dotfiles/netrc .netrc;"
        "printf '[include]\\n path = ~/dotfiles/more\\n path = other\\n[core]\\n excludesFile = "
        ".ignored' >.gitconfig;"
        "ln -s .netrc .sqliterc; ln -s ../other project/link; cd .config/fontconfig;"
        "ln -s $T/home/dotfiles/fonts conf.d; ln -s $T/home/other $T/home/.ssh/id .");
    tree_begin_job ("", NULL, NULL);
    EXPECT ("r", "dotfiles/gitconfig", "dotfiles/fonts", "dotfiles/more", ".ignored");
    EXPECT ("hidden", "dotfiles/netrc", "dotfiles/notes", "other/diary", ".ssh/id");
}

TreeTest (commands_lists, changes_in_the_cache_are_disposable_unless_they_are_named)
{
    IN_HOME ("f .cache/tool/index .cache/tool/token .cache/fontconfig/a .cache/fontconfig/b "
             ".cache/work/a "
             ".cache/env/pyvenv.cfg .cache/with/a");
    tree_begin_job ("", LIST ("VIRTUAL_ENV=%/home/.cache/env"), NULL);
    tree_begin_command (
        (exports_names){.words = LIST ("cp", "%/home/.cache/tool/out", "%/home/.cache/new/out",
                                       "%/home/.cache/fontconfig/b", "%/home/.cache/work/a"),
                        .with = LIST ("%/home/.cache/with")});
    EXPECT ("d", ".cache", ".cache/missing", ".cache/tool", ".cache/tool/index", ".cache/tool/new");
    IN_HOME (": >.cache/tool/upload.token");
    EXPECT ("d", ".cache/tool/upload.token");
    EXPECT ("rd", ".cache/fontconfig", ".cache/fontconfig/a");
    EXPECT ("w", ".cache/tool/out", ".cache/new", ".cache/new/out");
    EXPECT ("rw", ".cache/fontconfig/b", ".cache/with/a");
    EXPECT ("r", ".cache/env/pyvenv.cfg", ".cache/env/new");
    EXPECT ("hidden", ".cache/tool/token", ".cache/work/a");
    tree_begin_job ("/home/.cache/work", NULL, NULL);
    EXPECT ("rw", ".cache/work/a", ".cache/work/new");
}

TreeTest (commands_lists, a_wide_cache_variable_discards_no_results)
{
    IN_HOME ("f $T/data/project/a");
    tree_begin_job ("/data/project", LIST ("XDG_CACHE_HOME=%/data"), NULL);
    EXPECT ("", "/data/results");
    EXPECT ("rd", "/data/fontconfig");
}

TreeTest (commands_lists, a_log_cannot_change_listed_or_disposable_files)
{
    IN_HOME ("f .cache/tool/index .cache/fontconfig/a .gitconfig .tool/credentials");
    IN_HOME ("f .tool/sub/token");
    SAVE ("write ~/.tool");
    text log = {0};
    commit_fault fault;
    tree_begin_job ("", NULL, NULL);
    for (const char *const *path =
             LIST ("/home/.cache/new", "/home/.cache/tool/index", "/home/.cache/fontconfig/a",
                   "/home/.gitconfig", "/home/.tool/credentials");
         *path; path++) {
        record_add (&log, &(record){RECORD_WRITE, WRITE_CREATES | WRITE_TRUNCATES,
                                    .state = {.mode = 0644}, .path = tree_path (*path)});
        cr_expect_eq (
            commit_run (&(commit_plan){.command = tree_command, .log = log.bytes, .size = log.size},
                        &fault),
            COMMIT_ABORT, "%s", *path);
        log.size = 0;
    }
    const char *old = tree_path ("/home/.tool/sub");
    record_add (&log, &(record){RECORD_RENAME, .path = tree_path ("moved"), .bytes = old,
                                .size = strlen (old) + 1});
    cr_expect_eq (
        commit_run (&(commit_plan){.command = tree_command, .log = log.bytes, .size = log.size},
                    &fault),
        COMMIT_ABORT);
    free (log.bytes);
    IN_HOME ("[ ! -e .cache/new -a -s .cache/tool/index -a -s .cache/fontconfig/a -a -s .gitconfig "
             "-a -s .tool/credentials ]");
}

TreeTest (commands_lists, credentials_stay_private_below_listed_and_saved_directories)
{
    IN_HOME (
        "f .npmrc .cargo/credentials.toml .cargo/credentials .cargo/other .cache/huggingface/token "
        ".cache/huggingface/stored_tokens .cache/huggingface/hub/m/tokenizer.json "
        ".cache/tool/token .cache/tool/index "
        ".npm/.npmrc .config/git/credentials .config/tool/plain.yml other/.netrc other/.aws/config "
        "other/.env dotfiles/n;"
        "ln -s dotfiles/n .netrc; echo 'oauth_token: abc' >.config/tool/hosts.yml;"
        "printf '[github]\\n token = abc' | tee .gitconfig .config/git/config other/.gitconfig "
        ">dotfiles/gitconfig");
    const char *const *secrets = LIST (
        ".npmrc", ".cargo/credentials.toml", ".cargo/credentials", ".cache/huggingface/token",
        ".cache/huggingface/stored_tokens", ".cache/tool/token", ".npm/.npmrc",
        ".config/git/credentials", ".config/git/config", ".config/tool/hosts.yml", "other/.netrc",
        "other/.aws/config", "other/.env", "dotfiles/n", "dotfiles/gitconfig", ".gitconfig",
        "other/.gitconfig", ".aws/credentials", ".ssh/id", ".config/peerexec/default");
    tree_begin_job ("", NULL, NULL);
    expect ("hidden", secrets);
    SAVE ("write ~\\nwrite ~/.cargo\\nread ~/.cache\\nwrite ~/.config\\nread ~/.aws\\nread "
          "~/.ssh/id\\nread ~/.n*");
    tree_begin_job ("", NULL, NULL);
    tree_begin_command ((exports_names){
        .words = LIST ("cat", "%/home/.cache/tool/token", "%/home/.cargo/credentials"),
        .arguments = LIST ("%/home/.npmrc", "%/home/.cache/huggingface")});
    expect ("hidden", secrets);
    EXPECT ("rw", ".cargo/other", ".config/tool/plain.yml", "other/diary");
    EXPECT ("rd", ".cache/tool/index");
    SAVE ("read ~/.npmrc\\nread ~/.gitconfig");
    tree_begin_job ("", NULL, NULL);
    EXPECT ("r", ".npmrc", ".gitconfig");
}

Test (commands_lists, credentials_are_told_from_ordinary_settings)
{
    for (const char *const *line = LIST (
             "\ttoken = abc", "oauth-token=abc", "//registry.example.org/:_authToken=abc",
             "GITHUB_PAT=abc", "# password: 1234", "<password>abc</password>",
             "{\"apiKey\": \"abc\"}", "[url \"https://abc@example.org/\"]",
             "remote_storage = redis://me:word@example.org", "helper = !echo password=abc",
             "Sys.setenv(OPENAI_API_KEY = \"abc\")", "extraHeader = Authorization: Bearer abc",
             "x ghp_0123456789abcdefghij", "-----BEGIN EC PRIVATE KEY-----");
         *line; line++)
        cr_expect (credentials_are_in_line (*line), "%s", *line);
    for (const char *const *line =
             LIST ("", "=", "[credential]", "[credential \"https://example.org\"]",
                   "helper = store", "signingkey = ABCD1234", "email = me@example.org",
                   "url = ssh://git@example.org/x", "credentialStore = cache", "keymap.save: s",
                   "password =", "<password>${env.WORD}</password>", "\"bos_token\": \"<s>\",",
                   "\"eos_token_id\": 2,", "\"secret\": 3200,", "always-auth = true",
                   "\"jsonwebtoken\": \"9.0.1\"", "st = status --short");
         *line; line++)
        cr_expect_not (credentials_are_in_line (*line), "%s", *line);
}

Test (commands_lists, a_hint_at_credentials_withholds_default_settings)
{
    for (const char *const *line =
             LIST ("ENV[\"OPENAI_API_KEY\"] = \"abc\"", "os.environ[\"API_TOKEN\"] = \"abc\"",
                   "register_google(key = \"abc\")", " - https://example.org/t/ab-1234/private",
                   "<server><password>", "CREATE SECRET (", "setenv('DB_PASS', 'abc')",
                   "options(db.pw <- 'abc')", "machine a password b", "proxy = me:word@example.org",
                   "alias a='tool --key abc'", "x = 'q7Zp2LmV9xTr4KbW8sNd'",
                   "# 9f86d081884c7d659a2feaa0c55ad015", "# token = abc",
                   "id: 123e4567-e89b-12d3-a456-426614174000", "helper = !echo password=abc");
         *line; line++)
        cr_expect (credentials_may_be_in_settings (*line), "%s", *line);
    for (const char *const *line =
             LIST ("", "[credential \"https://example.org\"]",
                   "\thelper = !/usr/bin/gh auth git-credential", "\thelper = libsecret",
                   "\tsigningKey = 9F86D081884C7D659A2FEAA0C55AD0159F86D081", "\troot = !pwd",
                   "[url \"git@example.org:\"]", "\tlg = log --pretty=format:'%h %an' --author=me",
                   "*.key", "secrets/", "# never commit a secret",
                   "# from https://example.org/9f86d081884c7d659a2feaa0c55ad015",
                   "options(repos = c(CRAN = \"https://example.org/cran/2024-01-15\"))",
                   ".libPaths(\"~/R/x86_64-pc-linux-gnu-library/4.2\")",
                   "TOKENIZERS_PARALLELISM=false", "keymap.save: s, ctrl+s  # the key: s",
                   "axes.prop_cycle: cycler('color', ['1f77b4', 'ff7f0e'])", "set key top left",
                   "AllowShortIfStatementsOnASingleLine: Never");
         *line; line++)
        cr_expect_not (credentials_may_be_in_settings (*line), "%s", *line);
}

TreeTest (commands_lists, listed_files_are_examined_by_their_kind)
{
    IN_HOME ("f .bundle/config .cargo/git/db/a/FETCH_HEAD .cargo/git/db/b/FETCH_HEAD other/go.env;"
             "echo 'CREATE SECRET (' >.duckdbrc; echo PASSWORD=a >other/prod.env;"
             "echo 'abc https://me:word@example.org/' >.cargo/git/db/a/FETCH_HEAD");
    SAVE ("read ~/other\\nread ~/.bundle");
    tree_begin_job ("", NULL, NULL);
    EXPECT ("hidden", ".bundle/config", ".duckdbrc", "other/prod.env",
            ".cargo/git/db/a/FETCH_HEAD");
    EXPECT ("r", "other/go.env");
    EXPECT ("rd", ".cargo/git/db/b/FETCH_HEAD");
}

TreeTest (commands_lists, only_with_exports_a_path_below_a_private_directory)
{
    IN_HOME ("f other/env/pyvenv.cfg other/work/a other/b");
    SAVE ("private ~/other\\nwrite ~/other/diary\\nlist ~/other");
    tree_begin_job ("/home/other/work", LIST ("VIRTUAL_ENV=%/home/other/env"), NULL);
    tree_begin_command ((exports_names){.with = LIST ("%/home", "%/home/other/b")});
    EXPECT ("hidden", "other/diary", "other/env/pyvenv.cfg", "other/work/a");
    EXPECT ("", "other");
    EXPECT ("rw", "other/b");
}

TreeTest (commands_lists, a_writable_file_has_companions)
{
    IN_HOME ("f a.db a.db-wal a.txt .b .b_token .b.d/x .brc .c .netrc .netrc.work");
    SAVE ("write ~/a.db\\nwrite ~/.b\\nwrite ~/.netrc");
    tree_begin_job ("", NULL, NULL);
    EXPECT ("rw", "a.db-wal", "a.db-journal", ".b.tmp12");
    EXPECT ("hidden", "a.txt", ".b_token", ".b.d/x", ".brc", ".netrc.work");
    EXPECT ("", "new", ".c.lock");
    tree_begin_command ((exports_names){.with = LIST ("%/home/.c")});
    EXPECT ("rw", ".c.lock");
}

TreeTest (commands_lists, only_pytest_has_its_directories_as_scratch)
{
    IN_HOME ("f $T/tmp/pytest-of-me/pytest-0/a");
    tree_begin_job ("", LIST ("USER=me"), NULL);
    tree_begin_command ((exports_names){.words = LIST ("/bin/sh", "-c", "python3 -m pytest -q")});
    EXPECT ("rd", "/tmp/pytest-of-me", "/tmp/pytest-of-me/pytest-0");
    EXPECT ("d", "/tmp/pytest-of-me/pytest-0/a", "/tmp/pytest-of-me/pytest-1");
    tree_begin_command ((exports_names){.words = LIST ("true")});
    EXPECT ("", "/tmp/pytest-of-me/pytest-0/new");
}

TreeTest (commands_lists, private_paths_are_withheld_even_in_the_project)
{
    IN_HOME ("f .gitconfig");
    SAVE ("private ~/project/sub\\nprivate ~/.gitconfig\\nread ~/.gitconfig");
    tree_begin_job ("", NULL, LIST ("cat", "sub/b"));
    EXPECT ("hidden", "project/sub/b", ".gitconfig");
    EXPECT ("rw", "project/a");
}

TreeTest (commands_lists, names_can_be_exported_without_contents)
{
    SAVE ("list $TMPDIR/\\nlist ~/.aws");
    tree_begin_job ("", NULL, NULL);
    EXPECT ("rn", "/tmp");
    EXPECT ("r", ".aws");
    EXPECT ("hidden", "/tmp/old", ".aws/credentials");
    cr_expect (rules_judge (tree_command, "/", S_IFDIR) & ALLOWS_READ);
}

TreeTest (commands_lists, a_list_that_cannot_be_read_exports_nothing)
{
    tree_begin_job ("", NULL, NULL);
    cr_expect (exports_are_current (tree_job));
    SAVE ("privat ~/project/a");
    cr_expect_not (exports_are_current (tree_job));
    tree_begin_job ("", NULL, NULL);
    EXPECT ("hidden", "project/a");
}

TreeTest (commands_lists, arguments_are_readable_and_temporary_ones_writable)
{
    IN_HOME (
        "f $T/tmp/made/in ref/h.fa ref/h.fa.fai ref/human set/a; ln -s ../other/diary set/link");
    tree_begin_command ((exports_names){
        .arguments = LIST ("../ref/h.fa", "%/home/set", "%/tmp/made", "%/tmp", "%/home", "/", "",
                           "%/home/.bashrc", ".env", "%/home/.aws", "%/home/.cache/out")});
    EXPECT ("r", "ref/h.fa", "ref/h.fa.fai", "set", "set/a", "set/new");
    EXPECT ("rw", "/tmp/made/in", "/tmp/made/new");
    EXPECT ("w", ".cache/out");
    EXPECT ("hidden", "ref/human", "other/diary", "/tmp/old", ".bashrc", "project/.env",
            ".aws/credentials");
}

TreeTest (commands_lists, lists_are_read_as_people_save_them)
{
    static const struct {
        const char *content, *result;
    } rows[] = {
        {"\\357\\273\\277format = 1\\r\\n\\r\\n  READ\\t~/a b  # note\\r\\n", "~/a b"},
        {"\\377\\376r\\0e\\0a\\0d\\0 \\0/\\0", "/"},
        {"read: \"~/a #1 \" # note", "~/a #1 "},
        {"read\\302\\240/a#1\\302\\240", "/a#1"},
        {"read=${A}/b", "${A}/b"},
        {"\\n~/a", "line 2: expected read, write, cache, list or private, and then a path, as in: "
                   "read ~/data"},
        {"read data", "line 1: the path must begin with /, ~/ or $VARIABLE"},
        {"read ~bob/data", "line 1: the path must begin with /, ~/ or $VARIABLE"},
        {"read # note", "line 1: the path is missing"},
        {"read ${A", "line 1: write a variable as $NAME or $NAME/PATH"},
        {"read \"/a\" \"/b\"",
         "line 1: put only one path on a line, or the whole path between two quotes"},
        {"private ~/a ~/b",
         "line 1: put only one path on a line, or the whole path between two quotes"},
        {"format 2", "line 1: this version of peerexec only reads format 1"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char script[256], why[PX_WHY_SIZE];
        text lines = {0};
        pxi_format (script, sizeof script, "printf '%s' >list", rows[i].content);
        cr_assert (tree_shell (script));
        const char *result =
            lists_read_saved (tree_path ("list"), &lines, why) ? lines.bytes + 1 : why;
        cr_expect_str_eq (result, rows[i].result, "%s: %s", rows[i].content, result);
        free (lines.bytes);
    }
}

TreeTest (commands_lists, advice_names_the_directories_of_the_application)
{
    static const char *const rows[][2] = {
        {"/home/.tool/a/b", "write ~/.tool ~/.toolrc ~/.config/tool ~/.cache/tool"},
        {"/home/.local/share/app/a/b", "write ~/.local/share/app"},
        {"/home/.cache/index/a/b", "cache ~/.cache/index"},
        {"/home/corpus/a/b", "write ~/corpus"},
        {"/home/Documents/set/a/b", "write ~/Documents/set"},
        {"/home", "list ~"},
        {"/home/.config", "list ~/.config"},
        {"/home/envs/a/bin/python", "read ~/envs/a"},
        {"/home/code/a/src/b", "write ~/code/a"},
        {"/home/.bashrc", "read ~/.bashrc"},
        {"/home/.state.tmp12", "write ~/.state"},
        {"/home/.state.json.Xa81bQ", "write ~/.state.json"},
        {"/home/a.db-journal", "write ~/a.db"},
        {"/home/.app-1.2", "write ~/.app-1.2"},
        {"/home/.my-templates", "write ~/.my-templates"},
        {"/home/.aws/credentials", "read ~/.aws/credentials"},
    };
    IN_HOME ("f envs/a/bin/python envs/a/conda-meta/x code/a/src/b code/a/.git/x");
    IN_HOME ("f .tool/a/b .toolrc .config/tool/c .cache/tool/d .local/share/app/a/b "
             ".cache/index/a/b corpus/a/b Documents/set/a/b");
    tree_begin_job ("", NULL, NULL);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        commit_fault fault = {.cause = ABORT_NOT_EXPORTED};
        text phrase = {0};
        strcpy (fault.path, tree_path (rows[i][0]));
        reason why;
        commit_explain (tree_command, &fault, &why);
        text_put (&phrase, why.what);
        text_put (&phrase, why.advice);
        const char *line = strstr (phrase.bytes, "--save-export ");
        cr_expect (line && !strcmp (line + strlen ("--save-export "), rows[i][1]), "%s",
                   phrase.bytes);
        cr_expect_not (strstr (phrase.bytes, "--with"), "%s", phrase.bytes);
        free (phrase.bytes);
    }
}
