cluster 1
printf 'team "lab" {\nmembers = ["alice"]\n}\n' | as admin team apply --yes - >/dev/null
as admin user add alice >alice
boot 8
on 8 mkdir /var/lib/alone
on 8 cp /mnt/bin/mezzo /var/lib/alone
alice() { on 8 timeout 120 env PATH=/nowhere /var/lib/alone/mezzo "$@"; }

# shows PATTERN ARGUMENT... fails unless alice's command succeeds and prints a line that matches.
shows() {
	alice "${@:2}" >printed
	grep -e "$1" printed || { cat printed; return 1; }
}

echo == the help
shows '^Every day:' --help
mezzod --help >all
sed -n '/^Usage:/,/^Flags:/s/^  \([a-z-]*\)  */\1 /p' all >commands
grep -q '^doctor ' commands
tr -s ' ' <printed >listed
while read -r line; do grep -qxF " $line" listed; done < <(grep -v '^mezzo ' commands)
shows 'mezzo job run' job run --help
shows 'mezzo workspace start' help workspace start
shows '^rollback' __complete job roll
shows __start_mezzo completion bash
refused 'needs the program mezzod' alice doctor
refused 'needs the program mezzo-jobs' alice job scheduler jobs.hcl

echo == the login
alice login 10.7.0.1 $(grep -o -e '--fingerprint.*' out1) --principal alice --secret-file alice
shows alice whoami
alice wait
eventually 'alice job status'

echo == the job file of the tutorial
alice fmt --check shared/web.hcl
shows 'web: new job' job plan shared/web.hcl
alice job run shared/web.hcl
shows '3 of 3 ready' job status web
alice job run shared/web.hcl --set text='Hello again'
on 8 timeout 60 /var/lib/alone/mezzo job proxy web >/dev/null &
eventually 'on 8 curl -fsS localhost:8080 >page'
grep 'Hello again' page
shows 'Hello again' exec --index 1 web -- sh -c 'echo $TEXT'
shows 'GET /' logs --stderr --index 0 web
shows '^Healthy: *yes' status
shows '^{' usage --by job -o json
shows '^once$' run -q -- echo once
alice job rollback web 1
alice job stop web

echo == an administrator asks the schedulers
as admin job scheduler members >members
grep leader members

echo == the account
alice user passwd >/dev/null
shows alice whoami
alice logout
