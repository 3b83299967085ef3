profile = 1  # format of this file
date = "2027-01-03T06:21:48Z"
module = "bogosity"
digest = "5e926b501b2619d7f3172cb1bfac5dc9f4727d0107c11936eaa82c7321ec6e50"  # checksum of the program or module that was tuned
task = "bogosity.tree"
argument = "--width 4 --depth 2 --sleep 20"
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
    name = "bogosity.children"
    number = 64  # maximum number of remote workers for this loop; 0 = run only locally
    default = 64  # value that is used without this profile
point
    name = "all-loops"
    number = 65535  # maximum number of remote workers for this loop; 0 = run only locally
    default = 65535  # value that is used without this profile
gain
    makespan-s = 0.225355  # elapsed time of the job with this profile
    percent = 0  # elapsed time saved by this profile, in %
    low = 0  # 95 % interval
    high = 0
