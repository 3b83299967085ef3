profile = 1  # format of this file
date = "2026-12-29T18:49:16Z"
module = "scan"
digest = "06bf05a758674331fbcebecb0e23bfcf2dc35a4f7f93799c7224f2145ecd379e"  # of the module's file: other code, other numbers
task = "scan.*"
argument = ""
runs = 8  # that it took to find out
cluster
    slots-here = 4  # of the peer that submits
    link = host  # to the other peers: none, host, lan, metro or wan
class
    peers = 3  # other peers
    slots = 4  # of each
    device = "cpu"  # cpu, or opencl beside the slots
    link = host
    speed = 100  # of a slot, in % of one here; 0 = not known
point
    name = "file"
    number = 1  # most remote workers of one branch; 0 = never leave the peer
    default = 64  # without this profile
gain
    makespan-s = 1.15351  # with these numbers
    percent = 58.6839  # of the default's makespan saved
    low = 58.6839  # 95 % interval
    high = 58.6839
