#when network
default_network = "cluster"
