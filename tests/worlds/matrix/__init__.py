"""The test matrix, in reading order:

    cases.py       the dimensions, and what a seed draws
    hosts.py       hosts and daemons, built on lib/namespaces.py
    user.py        the user's home and project
    programs/      the user's programs, one for each interface
    interfaces.py  their command lines
    run.py         what the user does, and what lib/witness.py observes
    play.py        the course of a case, and the accidents
    checks.py      the four checks"""
