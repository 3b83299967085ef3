/* attend NUMBER [COMMAND...]: call attend () for a script, and then run the command. */
#include "attend.h"

int main (int argc, char **argv)
{
    if (argc < 2)
        return 2;
    attend ((int)strtol (argv[1], NULL, 10));
    return argc > 2 && execv (argv[2], argv + 2) != 0 ? 127 : 0;
}
