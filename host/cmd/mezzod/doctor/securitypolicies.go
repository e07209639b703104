package doctor

import (
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// checkShipped compares the shipped files among a cluster's shared policies with this release's. A site's own files don't matter.
func checkShipped(s policystore.State) (found []Finding) {
	shipped, err := policystore.Shipped()
	if err != nil {
		return []Finding{failure("", "%v", err)}
	}
	update := s.UpdateTo(version.Source, shipped)
	if len(update.Had) == 0 {
		return []Finding{warning("", "the policies aren't based on the shipped ones, so check them yourself; see docs/policies.md")}
	}
	found = checkUpdated(s, update)
	if len(update.Deleted) > 0 {
		found = append(found, warning(restoreShipped(update.Deleted...), "the cluster lacks the shipped rules in %s", list(update.Deleted)))
	}
	for _, name := range update.Edited {
		difference := diff.Diff("shipped/"+name, []byte(shipped[name]), "cluster/"+name, []byte(s.Files[name]))
		_, lines, _ := strings.Cut(strings.ReplaceAll(string(difference), "\t", "    "), "\n") // the first line repeats the names
		found = append(found, warning(restoreShipped(name), "%s is edited, so upgrades don't update it\n%s", name, lines))
	}
	return orOK(found, "the cluster has all of this release's rules")
}

// checkUpdated reports the unedited shipped rules that aren't this release's, and why.
func checkUpdated(s policystore.State, update policystore.Update) []Finding {
	var outdated []string
	for _, f := range policystore.Compare(s.Files, update.Files) {
		if !strings.HasSuffix(f.File, policyset.TestSuffix) {
			outdated = append(outdated, f.File)
		}
	}
	switch {
	case s.Following != nil && s.Following.Failure != nil:
		const problem = "the shipped policies weren't updated to %s: %s\nCorrect your own files and push them. The masters then try again."
		return []Finding{failure("mezzo policy pull policies", problem, s.Following.Failure.Release, s.Following.Failure.Reason)}
	case len(outdated) == 0:
		return nil
	}
	const problem = "the shipped rules in %s aren't this release's; for a cluster that was set up by hand, see docs/upgrade.md"
	return []Finding{warning("mezzo cluster adopt", problem, list(outdated))}
}

// restoreShipped returns a shell command that copies shipped files, with their tests, into a cluster's shared policies. The command
// shows the changes and asks for confirmation.
func restoreShipped(names ...string) string {
	patterns := slices.Clone(names)
	for i, name := range names {
		patterns[i] = "/usr/share/mezzo/configs/policies/" + shell.Word(strings.TrimSuffix(name, ".rego")) + "*.rego"
	}
	return "mezzo policy pull policies && cp " + strings.Join(patterns, " ") + " policies && mezzo policy push policies"
}
