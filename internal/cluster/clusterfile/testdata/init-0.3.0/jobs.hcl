# This machine's job scheduler. You can edit this file; then restart the scheduler.
# To do that, run "systemctl restart mezzo-jobs".
listen      = "10.7.0.1:5055"
raft_listen = "10.7.0.1:5056"
masters     = ["10.7.0.1:5050"]
data_dir    = "/var/lib/mezzo/jobs"

# The master on this machine renews these files.
cert_file = "/var/lib/mezzo/tls/cert.pem"
key_file  = "/var/lib/mezzo/tls/key.pem"
ca_file   = "/var/lib/mezzo/tls/ca.pem"

# With this key, the scheduler gets the teams and the list of schedulers from the masters.
cluster_key_file = "/etc/mezzo/cluster.key"
raft_key_file    = "/etc/mezzo/cluster.key"

# Encrypts the secrets in data_dir and in backups.
encryption_key_file = "/etc/mezzo/cluster.key"

# Jobs with an image get this network, unless they name another.
default_network = "cluster"
