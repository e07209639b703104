#when network
# Jobs with an image get this network, unless they name another.
default_network = "cluster"
