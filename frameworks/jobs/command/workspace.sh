# The command of a workspace. It runs the image's entrypoint, and keeps the workspace running whatever that does.
files=$MESOS_SANDBOX/.mezzo

# This survives `killall sleep`, and fails if the image has no sleep program.
keep_alive='while command -v sleep >/dev/null; do sleep 86400; done; exit 127'

# enter FOLDER ENTRYPOINT... returns once the entrypoint has run its command, or prints why it hasn't. The command is a script without
# arguments, which also suits ["bash", "-lc"]. It saves its variables, and keeps running, because an entrypoint may clean up after it.
enter() {
	cd "$1" && shift
	for word; do flag=$last last=$word; done
	[ "$flag" != -c ] || { echo "it takes no command"; return; }
	printf '%s\n' '#!/bin/sh' 'unset HOME USER LOGNAME PWD OLDPWD SHLVL TERM' \
		'export -p >"${0%-*}-variables"; : >"${0%-*}-entered"' "$keep_alive" >"$files-command"
	chmod 755 "$files-command"
	"$files-sshd" "$@" "$files-command" >&2 & # in a new session, and unable to listen on a port
	waited=0
	until sleep 1; [ -e "$files-entered" ]; do
		kill -0 $! 2>/dev/null || { echo "$1 has ended without running its command"; return; }
		[ $((waited += 1)) -lt 30 ] || { kill -KILL -$!; echo "$1 didn't run its command within 30 seconds"; return; }
	done
}

[ -z "$MEZZO_ENTRYPOINT" ] || echo "$(eval "enter $MEZZO_ENTRYPOINT")" >"$files-ready"
eval "$keep_alive"
