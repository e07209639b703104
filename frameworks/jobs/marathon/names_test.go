package marathon

import (
	"strings"
	"testing"
)

func TestNamesThatDoNotResolveAreReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fields   object
		resolves bool
		want     string
	}{
		{object{"env": object{"DB": "pg://db.marathon.mesos:5432"}}, true, ""},
		{object{"cmd": "java org.apache.mesos.Main -Dspark.mesos.role=a"}, true, ""},
		{object{"env": object{"DB": "pg://db.marathon.mesos:5432"}}, false, "/env/DB"},
		{object{"cmd": "zk leader.mesos:2181 leader.mesos"}, true, "/cmd"},
		{object{"env": object{"DB": "db.marathon.l4lb.thisdcos.directory:5432"}}, true, "/env/DB"},
		{object{"portDefinitions": []any{object{"labels": object{"VIP_0": "/db:5432"}}}}, true, "/portDefinitions/0/labels/VIP_0"},
	} {
		if c.fields["id"] = "/web"; c.fields["cmd"] == nil {
			c.fields["cmd"] = "x"
		}
		d, err := parse(c.fields, nil)
		must(t, err)
		s, err := d.spec("*")
		must(t, err)
		d.warnOfNames(&s.Task, c.resolves)
		if got := strings.Join(each(d.warnings, func(w warning) string { return w.Path }), " "); got != c.want {
			t.Errorf("%v: got %+v, want a warning at %q", c.fields, d.warnings, c.want)
		}
	}
}
