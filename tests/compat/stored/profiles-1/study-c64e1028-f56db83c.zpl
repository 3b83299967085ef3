profile = 1  # format of this file
date = "2027-01-03T06:22:59Z"
module = "study-c64e1028"
digest = "8e8da6cd0713e631b8c1316259ba5e0523a1ada08237cab56a716a9503ac1936"  # checksum of the program or module that was tuned
task = "study-c64e1028.*"
argument = ""
runs = 1  # number of runs that were made for tuning
cluster
    slots-here = 1  # slots of the submitting peer
    link = host  # network to the other peers: none, host, lan, metro or wan
    # hosts = ad242c3a20160bca (identifies the cluster: keep this line)
class
    peers = 2  # other peers
    slots = 1  # slots of each peer
    device = "cpu"  # cpu, or opencl if the peers also have devices
    link = host
    speed = 0  # speed of a slot, in % of a local one; 0 = unknown
point
    name = "where"
    number = 65535  # maximum number of remote workers for this loop; 0 = run only locally
    default = 65535  # value that is used without this profile
gain
    makespan-s = 7.36584  # elapsed time of the job with this profile
    percent = 0  # elapsed time saved by this profile, in %
    low = 0  # 95 % interval
    high = 0
