package shareddoc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

const (
	pool     = "machines \"pool\" {\n agent { attributes = { pool = \"cad\" } }\n}\n"
	licensed = "machines \"licensed\" {\n hosts = [\"cad-*\"]\n plugin \"isolator\" \"x\" { source = local.from }\n}\n"
	from     = "locals { from = \"good/x\" }\n"
)

func TestPoliciesSeeEveryChange(t *testing.T) {
	t.Parallel()
	const before = from + pool + licensed
	for name, c := range map[string]struct {
		after string
		want  []string
	}{
		"comment":   {"# hello\n" + before, nil},
		"attribute": {strings.Replace(before, `"cad" }`, `"gpu" }`, 1), []string{"pool [] agent agent.attributes.pool = gpu"}},
		"function":  {strings.Replace(before, `"cad" }`, `"${file("/key")}" }`, 1), []string{"pool [] agent agent.attributes.pool computed"}},
		"template":  {strings.Replace(before, `"cad" }`, `"${"g"}pu" }`, 1), []string{"pool [] agent agent.attributes.pool = gpu"}},
		"order":     {from + licensed + pool, []string{" []  order = "}},
		"team":      {before + "team \"a\" {}\n", []string{" []  file.team.a = "}},
		"local": {strings.Replace(before, "good", "evil", 1), []string{
			" []  file.locals.from = evil/x", "licensed [cad-*] agent plugin.isolator.x.source computed",
		}},
		"hosts": {strings.Replace(before, "cad-*", "*", 1), []string{
			"licensed [cad-*]  hosts removed",
			"licensed [cad-*] agent plugin.isolator.x removed", "licensed [cad-*] agent plugin.isolator.x.source removed",
			"licensed [*]  hosts = ", "licensed [*] agent plugin.isolator.x = ", "licensed [*] agent plugin.isolator.x.source computed",
		}},
	} {
		changes, err := step{from: clusterfile.Revision{Number: 1, Text: before}, to: clusterfile.Revision{Number: 2, Text: c.after}}.changes()
		var got []string
		for _, s := range changes {
			outcome := "= " + s.Value
			if s.Computed {
				outcome = "computed"
			} else if s.New == "" {
				outcome = "removed"
			}
			got = append(got, fmt.Sprintf("%s %v %s %s %s", s.Block, s.Hosts, s.Daemon, s.Path, outcome))
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

// Without the assignment, its machines would lose what the unfinished rollout gave them, although no revision differs from Current.
func TestLeavingARolloutIsAChange(t *testing.T) {
	t.Parallel()
	current := clusterfile.Revision{Number: 1}
	rollout := clusterfile.Assignment{Revision: clusterfile.Revision{Number: 2, Text: pool}, Machines: []string{"a:1", "b:1"}}
	before := clusterfile.Document{Current: current, Assignments: []clusterfile.Assignment{rollout}}
	rollout.Machines = rollout.Machines[:1]
	for _, s := range steps(before, clusterfile.Document{Current: current, Assignments: []clusterfile.Assignment{rollout}}) {
		if s.from == rollout.Revision && s.to == current && slices.Equal(s.machines, []string{"b:1"}) {
			return
		}
	}
	t.Error("no step takes b:1 back")
}
