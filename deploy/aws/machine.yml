## template: jinja
#cloud-config
# User data for an EC2 instance with Debian that starts a cluster or joins one. docs/deployment.md shows how to fill in the variables.
# A URL is a presigned link, or begins with s3:// if the instance downloads the file with its IAM role.
bootcmd:
  # The metadata service has this file and the instance's AWS credentials, which both lead to the token. Only root can reach it.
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
      chain forward {
        type filter hook forward priority filter;
        ip daddr 169.254.169.254 reject
      }
    }
    END

runcmd:
  - |
    set -e
    export HOME=/root # init saves root's login there
    nft list table ip mezzo_metadata # without these rules, tasks could get the token
    fetch() { # URL FILE
      case $1 in
      s3://*)
        command -v aws >/dev/null || { apt-get update && apt-get install -y awscli; } >&2
        aws s3 cp --only-show-errors --region {{ v1.region }} "$1" "$2"
        ;;
      *) curl -fsSL --retry 5 -o "$2" "$1" ;;
      esac
    }

    # The token is never written to the disk.
    [ '${COMMAND}' = init ] || token=$(fetch '${TOKEN_URL}' -)
    download=$(mktemp -d)
    trap 'rm -r "$download"' EXIT
    fetch '${PACKAGE_URL}' "$download/mezzo.deb"
    echo "${PACKAGE_SHA256}  $download/mezzo.deb" | sha256sum --check
    dpkg --install "$download/mezzo.deb"

    set -- --address {{ ds.meta_data.local_ipv4 }} --timeout 10m \
      --attribute zone={{ v1.availability_zone }} --attribute instance_type={{ ds.meta_data.instance_type }}
    set_up() {
      if [ '${COMMAND}' = init ]; then
        mezzo cluster init --output json "$@" >/dev/null # the output has a token, and would go to the instance's console
      else
        printf %s "$token" | mezzo cluster join --join-token-file - "$@"
      fi
    }
    # The masters may be electing a leader, or a busy instance may start a plugin too slowly. It's safe to repeat both commands.
    for pause in 10 30 60 120 none; do
      if set_up "$@"; then break; fi
      [ $pause != none ] || exit 1
      sleep $pause
    done
