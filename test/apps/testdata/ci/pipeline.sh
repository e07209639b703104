# Runs the code blocks of docs/ci.md, which are in the files shared/STEP.sh, as a CI system would.
cluster 1
as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy --set mem=128 \
	--set acme_email=ops@example.com --set acme_directory=https://10.7.0.254:14000/dir --set acme_ca="$(cat pebble.pem)"
cp shared/box:latest.tar shared/box.tar # Buildah can't read a path with a colon
laptop buildah pull --quiet docker-archive:shared/box.tar
echo 'cacert = /mnt/tmp/root.pem' >disk9/home/.curlrc
printf 'resolve = %s.example.com:443:10.7.0.1\n' staging pr-12.staging >>disk9/home/.curlrc
cp admin shared/admin.secret

# ci LOGIN COMMAND runs a command in the project's folder, and step LOGIN STEP one of the guide's steps.
ci() {
	laptop env -C shared/project MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=/mnt/tmp/ca.pem MEZZO_PRINCIPAL=$1 \
		MEZZO_SECRET_FILE=/mnt/tmp/shared/$1.secret API_KEY=${key-$1-key} PR=12 SITE_PASSWORD=sesame "${@:2}"
}
step() { ci $1 bash -eo pipefail ../$2.sh; }
commit() { echo $1 >shared/project/release; }

member_path=/mnt/bin:$member_path step admin logins # an administrator has all programs
mv shared/project/*.secret shared
for login in production-ci staging-ci preview-ci; do eventually "ci $login mezzo job status"; done
step admin password

commit one
step staging-ci staging
refused 401 laptop curl -fsS https://staging.example.com
step production-ci production
eventually 'get 1 shop.example.com'

(until [ -e enough ]; do get 1 shop.example.com 2>&1 || echo lost; sleep 0.1; done) >answers &
client=$!
commit two
step production-ci production >output
grep ' note: the old instance stops' output >gaps
echo "gaps:" $(cut -d: -f1 gaps)
key=new-key step production-ci secret

commit bad
key=new-key refused '^To see its errors: ' step production-ci production
echo "the printed command shows: $(ci production-ci $(sed -n 's/^To see its errors: //p' refusal | head -n 1) | tail -n 1)"
touch enough
wait $client
echo "the client has seen: $(awk '!seen[$0]++' answers | paste -sd,)"
step production-ci logs
step production-ci rollback
echo "after the rollback: $(get 1 shop.example.com)"

commit branch
step preview-ci preview
refused 401 laptop curl -fsS https://pr-12.staging.example.com
refused 'run every job that uses' ci preview-ci sh -c 'echo mine | mezzo job secret set staging_api_key'
step preview-ci close
echo "left:" $(as admin job secret list --team testing -o json | jq -r '.[]')
