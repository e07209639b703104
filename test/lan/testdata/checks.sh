# Checks for every script that this package runs. Use them instead of `! COMMAND`, which any error satisfies, and which set -e ignores.

# lacks PATTERN COMMAND... needs the command to succeed, and to print no line that matches the extended regular expression.
# Standard error counts too. To check a file, use cat as the command.
lacks() {
	local lacks_output lacks_status=0
	lacks_output=$("${@:2}" 2>&1) || { printf 'status %s from: %s\n%s\n' $? "${*:2}" "$lacks_output" >&2; return 1; }
	printf %s "$lacks_output" | grep -aE -e "$1" >&2 || lacks_status=$?
	[ $lacks_status = 1 ] || { echo "want no $1 from: ${*:2}" >&2; return 1; }
}

# refused PATTERN COMMAND... needs the command to fail with a message that matches. The file refusal keeps the command's output.
refused() {
	if "${@:2}" >refusal 2>&1; then echo "no error from: ${*:2}"; cat refusal; return 1; fi
	grep -E -e "$1" refusal || { echo "want $1 from: ${*:2}"; cat refusal; return 1; }
}

# report_failure prints the command that ends the script, with its file and line, and those of its callers.
report_failure() {
	local depth file
	[[ $- == *e* && $BASH_SUBSHELL = 0 ]] || return 0
	trap - ERR # the script is ending, and its EXIT trap may fail, too
	echo "failed: $1"
	for ((depth = 0; depth < ${#BASH_LINENO[@]}; depth++)); do
		file=${BASH_SOURCE[depth + 1]:-}
		[[ $file == /run/scripts/* ]] || file='(script in Go)'
		echo "  at ${file#/run/scripts/}:${BASH_LINENO[depth]}"
	done
} >&"$script_errors"

# A failing function may have its output redirected, so keep the script's own standard error.
exec {script_errors}>&2
set -E
trap 'report_failure "$BASH_COMMAND"' ERR
