#include "commands/policy/reasons.h"

#include "base/print.h"

/* @ stands for the path, # for the detail. Text in square brackets is left out if there is no path. */
static const char *const WORDS[REASON_CODES][2] = {
    [ABORT_NOT_EXPORTED] = {"it uses @, which is not exported"},
    [ABORT_NOT_WRITABLE] = {"it changes @, which remote commands may not change"},
    [ABORT_SPECIAL] = {"it uses @, which is a socket, FIFO or device"},
    [ABORT_LOCK] = {"it locks @"},
    [ABORT_OWNER] = {"it changes the owner, group or ACL of @"},
    [ABORT_UNSUPPORTED] = {"it uses a file operation on @ that only works locally"},
    [ABORT_BACKGROUND] = {"it leaves a process running in the background"},
    [ABORT_NOT_IN_SNAPSHOT] = {"it uses @, which was not sent with the job"},
    [ABORT_CHANGED] = {"it uses @, which changed while it ran"},
    [ABORT_SHARED_LIVE] =
        {"it reads or updates the --live file @, which another process has changed too",
         "do not use --live for files that several commands write, unless they only append"},
    [ABORT_HOST_PATH] = {"it uses @ by an absolute path, which copy mode cannot provide",
                         "use a relative path#"},
    [ABORT_PRIVATE_PATH] =
        {"in copy mode, it writes the path of a remote temporary directory into @"},
    [ABORT_UNOBSERVABLE] =
        {"copy mode cannot observe which files it uses, because of a system call that it makes",
         "with --copy, it would run, but get only the files named on its command line"},
    [ABORT_HARD_LINK] = {"it depends on the hard links of @, which copy mode cannot reproduce"},
    [ABORT_OTHER_MOUNT] = {"it moves or links @ from another mount of the same file system"},
    [ABORT_LACKS] = {"it uses @, which that host lacks",
                     "install the package that has it on that host"},
    [ABORT_BORROWS] = {"it uses @, which that host lacks"},
    [REASON_NEVER_EXPORTED] = {"it uses @, which is never exported"},
    [REASON_SECRET] = {"it uses @, which is not exported because it may contain secrets"},
    [REASON_PRIVATE] = {"it uses @, which your export list marks as private"},
    [REASON_PRIVATE_CHANGED] = {"it changes @, which your export list marks as private"},
    [REASON_INPUT] = {"it reads standard input"},
    [REASON_UNNAMED_OPERATION] = {"it uses a file operation that only works locally"},
    [REASON_NOT_SENT_WITH_JOB] = {"it uses @, which has changed or was not sent with the job"},
    [REASON_UNSHARED] = {"it uses @, which is not on a file system shared with #, and that host "
                         "cannot mount your files with FUSE"},
    [REASON_DAMAGED] = {"its files cannot be read: they are damaged, or memory ran out"},
    [REASON_UNRECEIVED] = {"its files cannot be received: [@: ]#"},
    [REASON_UNAPPLIED] = {"its changes[ to @] could not be applied: #", "no file was changed"},
    [REASON_PENDING] = {"its changes[ to @] could not be applied: #",
                        "the changes are saved, and the next run of peer-run applies the rest"},
    [REASON_PARTLY_APPLIED] = {"its changes[ to @] could not be applied: #",
                               "its other changes were made, and content that could not be written "
                               "is in files named *.peerexec-new"},
};

static void fill (pxi_printer *to, const char *words, const char *path, const char *detail)
{
    for (bool is_left_out = false; *words; words++) {
        if (*words == '[' || *words == ']')
            is_left_out = *words == '[' && !*path;
        else if (!is_left_out && (*words == '@' || *words == '#'))
            pxi_print (to, "%s", *words == '@' ? path : detail);
        else if (!is_left_out)
            pxi_print (to, "%c", *words);
    }
}

void reason_word (reason *of, uint32_t code, const char *detail)
{
    pxi_printer what = {of->what, sizeof of->what, 0}, advice = {of->advice, sizeof of->advice, 0};
    of->code = code;
    fill (&what, WORDS[code][0], of->shown, detail);
    pxi_print (&advice, "%s", WORDS[code][1] ? "; " : "");
    fill (&advice, WORDS[code][1] ? WORDS[code][1] : "", of->shown, detail);
}
