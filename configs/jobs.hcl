# A job scheduler that only this machine can use. docs/job-scheduler.md adds teams, TLS and more schedulers.
data_dir   = "/var/lib/mezzo/jobs"
dns_listen = "127.0.0.1:5057"

# Encrypts the secrets in data_dir and in backups. Create it with: (umask 077; openssl rand -hex 32 >/etc/mezzo/secrets.key)
# encryption_key_file = "/etc/mezzo/secrets.key"

# Agents on other machines ask here for the names of jobs, over UDP. Only queries that a team has signed get an answer.
task_dns_listen = ":5055"

# If the master requires authentication, give the team a principal and a secret_file.
team "default" {
  dns = true
}
