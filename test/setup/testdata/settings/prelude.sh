# Functions for the tests of the cluster's file. Machine 9 is the administrator's laptop.
set -o pipefail
masters=10.7.0.1:5050
pace=(--yes --healthy-for 2s)
install -m 666 /dev/null starts
power_on 9

admin() { on 9 env MEZZO_MASTER=$masters MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=admin MEZZO_SECRET_FILE=admin mezzo "$@"; }
explain() { admin status; admin cluster history; }
step() { echo "--- $* (after $SECONDS s)"; }

# same GOT WANT
same() { [ "$1" = "$2" ] || { echo "got \"$1\", want \"$2\""; return 1; }; }

# found sets up m1, and add N FLAGS joins a machine with a token that has those flags.
found() {
	serve 1 init >/dev/null
	on 1 cat $dir/tls/ca.pem >ca.pem
	on 1 cat $dir/admin-secret >admin
}
add() { power_on $1; serve $1 join "$(admin cluster token "${@:2}" 2>/dev/null)" >/dev/null; }

# write MARK BLOCKS writes cluster.hcl. Each task gets MARK in the variable of that name.
write() {
	cat >cluster.hcl <<-END
	machines "all" {
	  agent {
	    executor_environment_variables = { MARK = "$1" }
	    images { registry = "/mnt/tmp/shared" }
	  }
	  $2
	}
	END
}
apply() { admin cluster apply cluster.hcl "${pace[@]}" "$@"; }

# mine VERSION prints the block of the vendor's isolator.
mine() {
	cat <<-END
	plugin "isolator" "mine" {
	  source       = "/mnt/tmp/shared/mine"
	  version      = "$1"
	  trusted_keys = ["$KEY"]
	  config { starts = "/mnt/tmp/starts" }
	}
	END
}

# broken_hook prints a block that fits its plugin's schema, but with which a master doesn't start.
broken_hook() { printf 'master {\nplugin "hook" "site" {\nconfig { task_resources = "nonsense" }\n}\n}\n'; }

# tasks_get TEXT N... checks "$MARK $MINE" in a new task on each machine.
tasks_get() {
	local n
	for n in "${@:2}"; do same "m$n $(admin run --constraint hostname=m$n -- 'echo $MARK $MINE')" "m$n $1"; done
}

# flag N PORT NAME prints a setting that a running master or agent uses. An agent's certificate doesn't name its address.
flag() { curl -fsSk -m 20 -u "admin:$(cat admin)" https://10.7.0.$1:$2/flags | jq -er ".flags.$3"; }

# state N DAEMON FILTER prints a part of a daemon's copy of the cluster's file.
state() { on $1 cat $dir/$2/cluster-file.json | jq -r "$3"; }

# pids N... prints the process IDs of machines' daemons.
pids() { local n; for n; do on $n sh -c "cat $dir/*.pid"; done | xargs; }

# keep_busy starts a task on each machine. tasks prints the IDs of all running tasks.
keep_busy() { printf 'job "busy" {\ntype = "system"\ntask {\ncommand = "exec sleep 10000"\nmem = 32\n}\n}\n' | admin job run - >/dev/null; }
tasks() {
	curl -fsS -m 20 --location-trusted --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5050/tasks |
		jq -er '[.tasks[] | select(.state == "TASK_RUNNING") | .id] | sort | .[]'
}
