package scheduler

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// exposingTeam returns a team that can look up one other team, "billing", whose principal is "svc,billing".
func exposingTeam() *Team {
	return &Team{Name: "shop", Role: "shop", User: "nobody", PrincipalOf: func(team string) (string, bool) {
		principal, found := map[string]string{"billing": "svc,billing"}[team]
		return principal, found
	}}
}

func exposingSpec(t *testing.T, fields string) (spec job.Spec, _ error) {
	t.Helper()
	if err := json.Unmarshal([]byte(`{"name": "db", "task": {"command": "true", `+fields+`}}`), &spec); err != nil {
		t.Fatal(err)
	}
	err := spec.Normalize()
	return spec, err
}

func previewedNetworkLabels(spec job.Spec) map[string]string {
	tasks, _ := exposingTeam().Preview(&job.Version{Spec: spec})
	labels := map[string]string{}
	for _, l := range tasks[0].GetContainer().GetNetworkInfos()[0].GetLabels().GetLabels() {
		labels[l.GetKey()] = l.GetValue()
	}
	return labels
}

func TestExposuresBecomeALabel(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"expose": [{"port": "5432"}]`:                                  "5432/tcp=*",
		`"expose": [{"port": "5432", "teams": ["billing", "removed"]}]`: "5432/tcp=svc%2Cbilling",
		`"expose": [{"port": "5432", "teams": ["removed"]}]`:            "",

		`"port": [{"name": "dns", "to": 53, "protocol": "tcp,udp"}], "expose": [{"port": "dns"}]`: "53/tcp=*,53/udp=*",
		`"port": [{"name": "http"}], "expose": [{"port": "http"}]`:                                "31000/tcp=*",
	} {
		spec, err := exposingSpec(t, fields)
		if err != nil {
			t.Fatal(err)
		}
		if got := previewedNetworkLabels(spec)[clusternet.ExposeLabel]; got != want {
			t.Errorf("%s: the label is %q, want %q", fields, got, want)
		}
	}
}

func TestBadExposures(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"expose": [{}]`:                                   "expose.port must be",
		`"expose": [{"port": "65536"}]`:                    "expose.port must be",
		`"expose": [{"port": "http"}]`:                     "expose.port must be",
		`"expose": [{"port": "1", "protocol": "sctp"}]`:    "expose.protocol must be",
		`"expose": [{"port": "1", "teams": []}]`:           "expose.teams is empty",
		`"expose": [{"port": "1", "teams": ["biling"]}]`:   `the team "biling", which doesn't exist`,
		`"expose": [{"port": "1"}], "networks": ["lan"]`:   `the network "cluster"`,
		`"network_labels": {"a": {"mezzo.expose": "1=*"}}`: "mezzo.expose is reserved",

		`"networks": ["cluster"], "network_labels": {"cluster": {"mezzo.front_door": "80:80"}}`: "mezzo.front_door is reserved",
	} {
		spec, err := exposingSpec(t, fields)
		if err == nil {
			err = exposingTeam().checkExposures([]job.Spec{spec})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", fields, err, want)
		}
	}
}

func TestStoredJobsLoseReservedNetworkLabels(t *testing.T) {
	t.Parallel()
	spec, err := exposingSpec(t, `"networks": ["cluster"]`)
	if err != nil {
		t.Fatal(err)
	}
	spec.Task.NetworkLabels = map[string]map[string]string{"cluster": {"app": "db", clusternet.FrontDoorLabel: "80:80"}}
	if got := previewedNetworkLabels(spec); !maps.Equal(got, map[string]string{"app": "db"}) {
		t.Errorf("the labels are %v", got)
	}
}
