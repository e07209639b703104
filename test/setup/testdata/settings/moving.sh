power_on 1
found
add 2

# pools FIRST SECOND applies a file that gives each machine a pool.
pools() {
	printf 'machines "%s" {\nhosts = ["%s"]\nagent { attributes = { pool = "%s" } }\n}\n' m1 m1 $1 m2 m2 $2 >cluster.hcl
	apply
}
pools web other
admin job run - <<'END' >/dev/null
job "site" {
  constraint "pool" { is = "web" }
  update { healthy_for = "0s" }
  task {
    command = "exec sleep 10000"
    mem     = 32
  }
}
END
before=$(tasks)

step a service that has nowhere to go keeps running
pools other other
eventually 'admin job status site | grep "keeps running on m1"'
same "$(tasks)" "$before"

step it moves once another machine matches
pools other web
eventually 'same "$(tasks | wc -l)" 1 && [ "$(tasks)" != "$before" ]'
admin ps | grep 'site.*m2'
echo all steps have passed
