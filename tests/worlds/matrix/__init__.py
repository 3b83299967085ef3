"""The test matrix, in reading order:

    cases.py       the dimensions, and what a seed draws
    hosts.py       hosts, accounts, disks and daemons
    user.py        the user's home and project
    programs/      the user's programs, one for each interface
    interfaces.py  their command lines
    witness.py     observes tasks, and holds them
    run.py         what the user does, and what is observed
    play.py        the course of a case, and the accidents
    checks.py      the four checks
    known.py       the expected failures"""
