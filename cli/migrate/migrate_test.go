package migrate

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func migration(t *testing.T, o Options, files map[string]string) *Migration {
	t.Helper()
	o.Root, o.Dir, o.Hostname = t.TempDir(), filepath.Join(t.TempDir(), "out"), "node1"
	machine := fstest.MapFS{}
	for name, content := range files {
		machine[name] = &fstest.MapFile{Data: []byte(content)}
	}
	if err := os.CopyFS(o.Root, machine); err != nil {
		t.Fatal(err)
	}
	m, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// written returns the configuration, after checking that it's valid.
func written(t *testing.T, m *Migration) string {
	t.Helper()
	if err := m.Write(); err != nil {
		t.Fatalf("%v\n%s", err, m.Report)
	}
	if _, err := hosttest.LoadConfig(m.Config()); err != nil {
		t.Error(err)
	}
	text, _ := os.ReadFile(m.Config())
	return string(text)
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Errorf("%s is missing in\n%s", part, text)
		}
	}
}

// The files in testdata have all flags of Mesos 1.12.
func TestEveryFlag(t *testing.T) {
	t.Parallel()
	for _, daemon := range []string{"master", "agent"} {
		text, _ := os.ReadFile("testdata/" + daemon + ".flags")
		m := migration(t, Options{Daemon: daemon, Args: strings.Fields(string(text))}, nil)
		written(t, m)
		for _, arg := range m.options.Args {
			if !slices.ContainsFunc(m.Report, func(i Item) bool { return strings.HasPrefix(arg, "--"+i.Flag+"=") }) {
				t.Errorf("the report lacks %s", arg)
			}
		}
		for _, i := range m.Report {
			if excused := regexp.MustCompile("libprocess|ZooKeeper").MatchString(i.Text); i.Text == "" || i.Text == i.Flag || strings.Contains(i.Text, "hunter2") || i.Outcome == NoEquivalent && !excused {
				t.Errorf("the report has %+v", i)
			}
		}
		for name, f := range m.files {
			if strings.Contains(string(f.content), "hunter2") && f.mode != 0o600 {
				t.Errorf("everybody can read the secret in %s", name)
			}
		}
		if m.Write() == nil {
			t.Error("files are overwritten")
		}
	}
}

func TestSources(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{
		Daemon: "agent", Environ: []string{"MESOS_GC_DELAY=1days", "MESOS_PORT=1", "IP=10.9.9.9", "MESOS_QUORUM=2"}, Args: []string{"--port=4"},
	}, map[string]string{
		"etc/default/mesos":       "LOGS=/var/log/mesos # a comment\nULIMIT=\"-n 8192\"\nBASE='/srv/a b'",
		"etc/default/mesos-slave": "MASTER=`cat /etc/mesos/zk`\nexport MESOS_PORT=2 MESOS_WORK_DIR=\"${BASE}/mesos\"\nISOLATION=disk/du,network/ports\nEMPTY=",
		"etc/mesos/zk":            "m1:5050\n", "etc/mesos/env": `{"A": "${b}"}`,
		"etc/mesos-slave/port": "3\n", "etc/mesos-slave/?no-switch_user": "", "etc/mesos-slave/fetcher_cache_size": "4GB",
		"etc/mesos-slave/attributes/rack": "r7\n", "etc/mesos-slave/attributes/zone": "a",
		"etc/mesos-slave/executor_environment_variables": "file:///etc/mesos/env", "etc/mesos-slave/allowed_capabilities": "{}",
	})
	contains(t, written(t, m), `listen = "0.0.0.0:4"`, `advertise = "node1:4"`, `masters = ["m1:5050"]`, `work_dir = "/srv/a b/mesos-mezzo/agent"`,
		`gc_delay = "1days"`, `switch_user = false`, `attributes = "rack:r7;zone:a"`, `A = "$${b}"`, `"4GiB"`, `effective_capabilities = []`,
		`over_quota = "report"`, `action = "log"`, `file = "/var/log/mesos/mezzo-agent.log"`)
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	const defaults, acls = "etc/default/mesos", "etc/mesos-agent/acls"
	for _, c := range [][3]string{
		{"etc/mesos-agent/wrok_dir", "/x", `did you mean "work_dir"?`},
		{"etc/mesos-agent/gc_delay", "1week", "isn't a duration"},
		{"etc/mesos-agent/isolation", "cgroup/mem", `did you mean "cgroups/mem"?`},
		{"etc/mesos-agent/authenticate_http", "yes", "true or false"},
		{"etc/mesos-agent/?authenticate_http", "", "no credentials"},
		{defaults, "\nMESOS_AUTHENTICATE_HTTP_READONY=true", "(/etc/default/mesos:2)"},
		{defaults, "IP=$(hostname -i)", "needs a shell"},
		{defaults, "if true; then IP=1; fi", "needs a shell"},
		{defaults, "IP=$NOWHERE", "NOWHERE"},
		{defaults, `IP="1`, "closing quote"},
		{acls, "/missing", "no such file"},
		{acls, "{\n,", "line 2"},
		{acls, `{"permisive": false}`, `did you mean "permissive"?`},
		{acls, `{"run_tasks": [{"principals": {}, "user": {}}]}`, "must have principals and users"},
		{acls, `{"run_tasks": [{"principals": {}, "users": {"type": "none"}}]}`, "must be ANY or NONE or SOME"},
		{acls, `{"view_flags": [{"principals": {"value": ["a"]}, "flags": {"type": "NONE"}}]}`, `"value"`},
	} {
		m := migration(t, Options{Daemon: "agent", Masters: []string{"m1:5050"}}, map[string]string{c[0]: c[1]})
		if contains(t, m.Report.String(), c[2]); m.Write() == nil || exists(m.options.Dir) {
			t.Errorf("%q is written", c)
		}
	}
}

func TestMasterWithoutPort(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{Daemon: "agent", Masters: []string{"a"}, Args: []string{"--port=1"}}, nil)
	if contains(t, m.Report.String(), `"a" isn't HOST:PORT`); m.Write() == nil {
		t.Error("it is written")
	}
}

func TestNothingBecomesUnprotected(t *testing.T) {
	t.Parallel()
	text := written(t, migration(t, Options{Daemon: "master", Args: []string{
		"--authenticate_slaves", "--authenticate_http_readonly", "--http_authenticators=com_example_Ldap", "--authorizers=com_example_Rules", "--acls={}",
	}}, nil))
	contains(t, text, "tls {", `authentication "plugin" { name = "com-example-ldap" }`, `plugin "authorizer" "com-example-rules"`)
	if strings.Contains(text, "insecure") || strings.Contains(text, `"opa"`) {
		t.Error(text)
	}
}

func TestEstimator(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"noop": false, "org_apache_mesos_FixedResourceEstimator": true} {
		text := written(t, migration(t, Options{Daemon: "agent", Masters: []string{"m1:5050"}, Args: []string{"--resource_estimator=" + name}}, nil))
		if strings.Contains(text, `plugin "oversubscription" "slack"`) != want {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}

// A field that an action's objects don't have would make its ACLs match nothing.
func TestACLsUseFieldsThatExist(t *testing.T) {
	t.Parallel()
	var actions map[string][]aclList
	table, _ := policies.ReadFile("policies/actions/data.json")
	if err := decode(string(table), &actions); err != nil || len(aclLists()) != 54 {
		t.Fatalf("%d lists, %v", len(aclLists()), err)
	}
	for name, lists := range actions {
		action, ok := authorizer.ActionByName(name)
		kind, _ := authorizer.KindByName(action.Object)
		for _, l := range lists {
			field, _, _ := strings.Cut(l.Field, ".")
			if !ok || field != "" && !slices.ContainsFunc(kind.Fields, func(f authorizer.FieldInfo) bool { return f.Name == field }) {
				t.Errorf("%s has no field %q", name, field)
			}
		}
	}
}

func TestWriteRefusesAnOpenFolder(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{Daemon: "master", Args: []string{"--work_dir=/var/lib/mesos"}}, nil)
	dir := filepath.Dir(m.Config())
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	if err := m.Write(); err == nil || exists(m.Config()) {
		t.Errorf("got %v, want an error and no file: anybody could replace the configuration", err)
	}
}
