profile = 1  # format of this file
date = "2027-01-03T06:21:40Z"
module = "sleep-d0f0ab16"
digest = "0000000000000000000000000000000000000000000000000000000000000000"  # checksum of the program or module that was tuned
task = "sleep-d0f0ab16.*"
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
    name = "sleep-d0f0ab16"
    number = 65535  # maximum number of remote workers for this loop; 0 = run only locally
    default = 65535  # value that is used without this profile
gain
    makespan-s = 2.40741  # elapsed time of the job with this profile
    percent = 0  # elapsed time saved by this profile, in %
    low = 0  # 95 % interval
    high = 0
