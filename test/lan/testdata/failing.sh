# Fails in a function whose output is discarded, after a failure that doesn't end the script.
read_missing() {
	cat missing
}
: "$(false)"
read_missing &>/dev/null
