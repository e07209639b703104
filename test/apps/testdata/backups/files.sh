db
inside 'echo rows >table'
# variables LINE... sets the repository's secret.
variables() { printf '%s\n' RESTIC_PASSWORD=password "$@" | dev job secret set backups >/dev/null; }
round_trip() { volume backup; inside 'rm table'; volume restore; same "$(inside 'cat table')" rows; }

echo a private CA
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=backups -addext subjectAltName=IP:10.7.0.254 \
	-keyout server.key -out server.pem 2>/dev/null
rclone --config /dev/null serve restic --addr 10.7.0.254:8443 --cert server.pem --key server.key repositories >log-tls 2>&1 &
variables RESTIC_REPOSITORY=rest:https://10.7.0.254:8443/tls RESTIC_CACERT=/etc/backups/ca.pem
refused 'need the secret "ca"' db 'files = { "/etc/backups/ca.pem" = "ca" }'
dev job secret set ca <server.pem
db 'files = { "/etc/backups/ca.pem" = "ca" }'
round_trip

echo SFTP
for key in client host; do ssh-keygen -q -t ed25519 -N '' -f $key; done
rclone --config /dev/null serve sftp --addr 10.7.0.254:2222 --key host --authorized-keys client.pub repositories >log-sftp 2>&1 &
variables RESTIC_REPOSITORY=sftp://backup@10.7.0.254:2222//sftp
dev job secret set key <client
echo "[10.7.0.254]:2222 $(cat host.pub)" | dev job secret set hosts
db 'files = { "/root/.ssh/id_ed25519" = "key", "/root/.ssh/known_hosts" = "hosts" }'
round_trip

echo "Google's credentials, as far as the request for a token"
python3 -u -m http.server --bind 10.7.0.254 8444 >log-google 2>&1 &
openssl genrsa 2048 | jq -Rs '{type: "service_account", private_key: ., client_email: "a@example.com", token_uri: "http://10.7.0.254:8444/token"}' |
	dev job secret set google
variables RESTIC_REPOSITORY=gs:bucket:/ GOOGLE_APPLICATION_CREDENTIALS=/etc/google.json STORAGE_EMULATOR_HOST=10.7.0.254:8444
db 'files = { "/etc/google.json" = "google" }'
volume backup --detach
eventually 'grep "POST /token" log-google'
volume cancel
