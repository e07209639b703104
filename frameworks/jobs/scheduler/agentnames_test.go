package scheduler

import (
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestMalformedNamesOfAgents(t *testing.T) {
	t.Parallel()
	for _, good := range []string{"10.0.0.1", "fd00::1", "fe80::1%eth0", "Node_1.example.test."} {
		if a := describeAgent(&mesos.AgentInfo{Hostname: &good}, good); a.Host != good || a.Address != good || a.Closed {
			t.Errorf("%q: got %+v", good, a)
		}
	}
	for _, bad := range []string{"", "a\nb", "a\n", "a b", "$(id)", `a"`, "a;b", "a/b", "a:80", "-oProxyCommand", "fe80::1%a\nb", strings.Repeat("a", 300)} {
		for _, c := range [][2]string{{bad, "good"}, {"good", bad}} {
			a := describeAgent(&mesos.AgentInfo{Hostname: &c[0]}, c[1])
			if a.Host != "good" || a.Address != "good" || a.Attributes["hostname"] != "good" || a.Closed {
				t.Errorf("%q: got %+v", c, a)
			}
		}
		if a := describeAgent(&mesos.AgentInfo{Hostname: &bad}, bad); a.Host != noHost || a.Address != noHost || !a.Closed {
			t.Errorf("only %q: got %+v", bad, a)
		}
	}
}

func TestMalformedAttributes(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"NVIDIA A100, Zürich": true, "a\nb": false, "a\x00": false, strings.Repeat("a", maxAttribute+1): false} {
		attribute := &mesos.Attribute{Name: new("rack"), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: &value}}
		a := describeAgent(&mesos.AgentInfo{Hostname: new("node"), Attributes: []*mesos.Attribute{attribute}}, "")
		if _, kept := a.Attributes["rack"]; kept != want {
			t.Errorf("%.40q: kept = %t", value, kept)
		}
	}
}
