/* A tree of calls for --px-report. The comments name the places that the report shows. */
#include <peerexec/peerexec.hpp>

#include <cstdio>

#include <fcntl.h>
#include <unistd.h>

/* Wait until the file exists, without giving up the slot. */
static int await_file (char name)
{
    const char path[] = {name, 0};
    while (access (path, F_OK) != 0)
        usleep (1000);
    return 1;
}

static int create_file (char name)
{
    const char path[] = {name, 0};
    return close (creat (path, 0666)) + 1;
}

/* Each call has to leave, since its parent occupies the only local slot until the call has run. */
static long parent ()
{
    auto spawned = px::spawn (create_file, 'a'); // spawn
    long sum = await_file ('a');
    auto started = px::async ([] { return create_file ('b'); }); // async
    sum += await_file ('b');
    const auto add = [] (char name, auto... more) { return create_file (name) + (more + ...); };
    auto wide = px::spawn (add, 'c', 1, 2, 3, 4, 5, 6); /* too many arguments for a place */
    return sum + await_file ('c') + wide.get () + started.get () + spawned.get ();
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    std::printf ("%ld\n", px::spawn (parent).get ()); // root
}
