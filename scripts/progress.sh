# Lets scripts/test go on where it stopped. The script that sources this file defines `run_part NAME`, which fails if the part does.
#
# A part that has passed leaves a file with its seconds, in a folder for the checkout's state. Each change is another state, also one
# to the manual, because tests run its commands. A state includes the commit, because tests read git's history.

declare -A built=()
part_rows=()

# checkout_state prints the commit, and a digest of what differs from it, including new files that git doesn't ignore.
checkout_state() {
	local commit changes
	commit=$(git rev-parse HEAD) || return
	changes=$({ git diff --binary --no-ext-diff --no-textconv HEAD && new_files; } | sha256sum) || return
	echo "$commit-${changes:0:16}"
}

new_files() {
	local file
	git ls-files -z --others --exclude-standard | while read -rd '' file; do
		stat --format '%A %N' -- "$file"
		[[ ! -f $file ]] || sha256sum <"$file"
	done
}

records_of() { echo "${XDG_CACHE_HOME:-$HOME/.cache}/mezzo-test/passed/$1"; }

# unbuilt TARGET... prints those of make's targets that this run hasn't built, and mark_built TARGET... says that it has.
unbuilt() {
	local target
	for target; do [[ -v built[$target] ]] || echo "$target"; done
}

mark_built() {
	local target
	for target; do built[$target]=yes; done
}

add_row() { # part seconds result
	part_rows+=("$(awk -v part="$1" -v seconds="$2" -v result="$3" 'BEGIN { printf "%-14s %6.1f min  %s", part, seconds / 60, result }')")
}

# run_parts PART... runs the parts that haven't passed in this state, or all of them if AGAIN is set. It fails unless each has passed in the end.
# It stops if the checkout changes, because the parts would no longer test the same thing.
run_parts() {
	local state records part began seconds result total=0 status=0
	state=$(checkout_state) || return
	records=$(records_of "$state")
	mkdir -p "$records" || return
	for part; do [[ -z ${AGAIN:-} ]] || rm -f "$records/$part"; done

	for part; do
		if [[ -s $records/$part ]]; then
			seconds=$(<"$records/$part")
			result="passed earlier"
		else
			began=$SECONDS result=passed
			run_part "$part" || result=FAILED status=1
			seconds=$((SECONDS - began))
		fi
		if [[ $(checkout_state) != "$state" ]]; then
			add_row "$part" "$seconds" "$result, but that doesn't count: the checkout changed meanwhile"
			# Whoever runs a single part may go on editing.
			(($# == 1)) || { part_rows+=("Stopped. Run the command again to test the checkout as it is now.") && status=1; }
			return $status
		fi
		[[ $result != passed ]] || echo "$seconds" >"$records/$part"
		add_row "$part" "$seconds" "$result"
		total=$((total + seconds))
	done
	(($# == 1)) || add_row together "$total" "on $(git describe --always --exclude '*')$([[ -z $(git status --porcelain) ]] || echo ', with changes')"
	return $status
}
