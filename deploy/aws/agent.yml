## template: jinja
#cloud-config
# User data for an EC2 instance with Debian that becomes an agent. docs/deployment.md shows how to fill in the variables.
# With s3:// URLs, it's for an autoscaling group: the instance downloads with its role, and joins with a token.
{% set autoscaled = "${SECRETS_URL}".startswith("s3://") %}
bootcmd:
  # The metadata service has this file and the instance's AWS credentials. Only root can reach it.
  # A routing rule isn't enough: the kernel ignores it if a user chooses the network interface.
  - |
    command -v nft >/dev/null || { apt-get update && apt-get install -y nftables; }
    nft -f - <<END
    table ip mezzo_metadata {
      chain output {
        type filter hook output priority filter;
        ip daddr 169.254.169.254 meta skuid 0 accept
        ip daddr 169.254.169.254 tcp flags & syn == syn reject
      }
    }
    END

write_files:
  - path: /etc/mezzo/agent.hcl
    content: |
      agent {
        listen     = "{{ ds.meta_data.local_ipv4 }}:5051"
        masters    = ["${MASTER}:5050"]
        work_dir   = "/var/lib/mezzo/agent"
        attributes = { zone = "{{ v1.availability_zone }}", instance_type = "{{ ds.meta_data.instance_type }}" }

        max_output_size = "50MiB"

{% if autoscaled %}
        join_token_file = "/etc/mezzo/join-token"
{% else %}
        tls {
          cert_file = "/etc/mezzo/tls/cert.pem"
          key_file  = "/etc/mezzo/tls/key.pem"
          ca_file   = "/etc/mezzo/tls/ca.pem"
        }
{% endif %}

        authentication "basic" {
          credentials_file = "/etc/mezzo/credentials.json"
        }
      }

      plugin "isolator" "cgroups" {}

      plugin "volume" "local" {}

      plugin "authorizer" "opa" {
        user = "dynamic"

        config {
          policies = "/etc/mezzo/policies"
        }
      }

runcmd:
  - |
    set -e
    nft list table ip mezzo_metadata # without these rules, tasks could get the secrets
    download=$(mktemp -d)
    trap 'rm -r "$download"' EXIT
{% if autoscaled %}
    command -v aws >/dev/null || { apt-get update && apt-get install -y awscli; }
    fetch() { aws s3 cp --quiet --region {{ v1.region }} "$1" "$2"; }
{% else %}
    fetch() { curl -fsSL --retry 5 -o "$2" "$1"; }
{% endif %}
    fetch '${SECRETS_URL}' "$download/secrets.tar"
    fetch '${PACKAGE_URL}' "$download/mezzo.deb"
    echo "${PACKAGE_SHA256}  $download/mezzo.deb" | sha256sum --check
    tar -C /etc/mezzo --no-same-owner -xf "$download/secrets.tar"
    dpkg --force-confold --install "$download/mezzo.deb"
    systemctl enable --now mezzo-agent
