# Times what people wait for, on a cluster with $jobs services. The other inputs grow with that number, and come from $seed.
dev() { as shop-dev "$@"; }
admin() { as admin "$@"; }
# quick NAME COMMAND... prints the median of five runs of a command.
quick() {
	for _ in 1 2 3 4 5; do timed "$@"; done >runs
	sort -nk 3 runs | sed -n 3p
}
api() { curl -fsS --cacert ca.pem -u "shop-dev:$(cat shop-dev)" "https://10.7.0.1:$1" "${@:2}"; }
random() { openssl enc -aes-128-ctr -pbkdf2 -nosalt -k "$seed" </dev/zero 2>/dev/null | head -c "$1"; }
# project RELEASE writes a Compose file.
project() {
	printf 'name: shop\nservices:\n'
	for n in $(seq "$jobs"); do
		cat <<-END
		  s$n:
		    image: box
		    mem_limit: 32m
		    command: [sh, -c, 'busybox seq 1000; echo release $1-$seed; exec busybox sleep 9999']
		    x-mezzo: {update: {healthy_for: 0s, drain: 0s}}
		END
	done
}
# batch NAME COUNT [TASK_SETTING] writes a job file.
batch() { printf 'job "%s" {\ntype = "batch"\ncount = %s\ntask {\nimage = "box"\ncommand = "echo 1 >$MESOS_SANDBOX/out"\ncpus = 0.01\nmem = 32\n%s\n}\n}\n' "$@"; }

quick command/version mezzo version
project 1 >compose.yaml
quick command/convert dev job convert compose.yaml
timed command/deploy dev job run compose.yaml
timed command/deploy-unchanged dev job run compose.yaml
project 2 >compose.yaml
quick command/plan dev job plan compose.yaml
timed command/update dev job run compose.yaml
timed command/rollback dev job rollback shop/
timed command/restart-one dev job restart shop/s1
quick command/job-status dev job status
quick command/job-status-one dev job status shop/s1
quick command/history dev job history shop/
quick command/ps dev ps
quick command/top dev top
quick command/status admin status
quick command/usage dev usage
quick command/logs dev logs shop/s1
quick command/logs-group dev logs shop/
quick command/logs-grep dev logs shop/ --grep release
quick command/exec dev exec shop/s1 -- busybox true
quick command/run dev run -q -- true
quick command/run-as-admin admin run -q -- true
workspace() { echo true | dev workspace start "$@"; }
timed command/workspace-start workspace --image box --cpus 0.2 --mem 64
quick command/workspace-enter workspace
random 1000 >secret
set_secret() { dev job secret set key <secret; }
quick command/secret-set set_secret

quick api/list api 5055/v1/jobs
quick api/status api 5055/v1/jobs/shop%2Fs1
quick api/state api 5050/state
quick api/problems api 5050/ui/problems
MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=shop-dev MEZZO_SECRET_FILE=shop-dev PYTHONPATH=shared \
	"$python" -B shared/client.py "$jobs"

batch sweep "$jobs" >sweep.hcl
timed command/array dev job run sweep.hcl
timed command/cp-all dev cp --all sweep:out results
mkdir source
random $((jobs * 50 * 4))K | split -a 5 -b 4K - source/
timed plain/tar sh -c 'mkdir copy; tar -C source -c . | tar -C copy -x'
timed command/run-upload dev run -q --upload source -- true

for n in $(seq $((jobs / 2))); do echo "team \"t$n\" { members = [\"admin\"] }"; done >more.hcl
timed command/team-apply admin team apply --yes more.hcl
quick command/team-list admin team list
quick command/status-with-teams admin status
timed command/user-add admin user add "u$seed"
admin cluster export >cluster.hcl
quick command/cluster-plan admin cluster apply --dry-run cluster.hcl
timed command/cluster-backup admin cluster backup cluster.backup
printf 'machines "survey" {\nagent { max_output_size = "100MiB" }\n}\n' >>cluster.hcl
timed command/cluster-apply admin cluster apply --yes cluster.hcl
timed command/cluster-rotate admin cluster rotate --yes --save keys
cp keys/*/ca.pem ca.pem
timed command/purge dev job stop --purge shop/
