package migrate

import (
	"strings"
	"testing"
)

func TestEnvironmentFileSyntax(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"A=x(*):[1-2, 3-4];y:6":     "x(*):[1-2, 3-4];y:6",
		"  A = a  b \t\r\nB=1":      "a  b",
		"A=$HOME `id` # stays":      "$HOME `id` # stays",
		`A={"a": 'b'}`:              `{"a": 'b'}`,
		"A=a\\\n b\\\\\\c\\ ":       `a b\c `,
		"A='a\\\n\"b' ":             "a\\\n\"b",
		`A="\"\$\\\n" 'b' c "d"`:    `"$\\nbc "d"`,
		"A=\"a\\\nb\nB=2\"":         "ab\nB=2",
		"A=1\n#A=2\n ; A=3\nA\n":    "1",
		"A=1\nexport A=2\n# it's\n": "1",
		"A=1\nA=\nB=2":              "",
	} {
		if got, _, err := parseEnvironmentFile(text+"\n", "f"); err != nil || got["A"].value != want || got["A"].from == "" {
			t.Errorf("%q: got %q, %v, want %q", text, got["A"], err, want)
		}
	}
}

func agentWith(t *testing.T, files map[string]string, args ...string) *Migration {
	t.Helper()
	return migration(t, Options{Daemon: "agent", Masters: []string{"m1:5050"}, Args: args}, files)
}

func TestDefaultsForSystemd(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"MESOS_ATTRIBUTES=row:3;pool:web":                       `attributes = "row:3;pool:web"`,
		"MESOS_RESOURCES=ports(*):[100-199, 300-399];cpus(*):2": `resources = "ports(*):[100-199, 300-399];cpus(*):2"`,
		`MESOS_EXECUTOR_ENVIRONMENT_VARIABLES={"A":"b"}`:        `A = "b"`,
		"MESOS_HOSTNAME=a; MESOS_PORT=7 # for a shell":          `advertise = "a:7"`,
	} {
		contains(t, written(t, agentWith(t, map[string]string{"etc/default/mesos-agent": "# costs $0\n" + line})), want)
	}
}

func TestService(t *testing.T) {
	t.Parallel()
	const service, dropIn = "lib/systemd/system/mesos-slave.service", "etc/systemd/system/mesos-slave.service.d/site.conf"
	files := map[string]string{
		service: "[Service]\nExecStart=/usr/sbin/mesos-agent\nEnvironmentFile=/etc/gone\n[Install]\nEnvironment=MESOS_STRICT=no",
		dropIn: "[Service]\nEnvironmentFile=\nEnvironmentFile=-/etc/optional\nEnvironmentFile=/etc/sysconfig/m*\nEnvironmentFile=/etc/default/mesos-slave\n" +
			"Environment=MESOS_PORT=1 \\\n# a comment\n \"MESOS_ATTRIBUTES=a:b\" MESOS_WORK_DIR='/a b%%'",
		"etc/sysconfig/mesos": "MESOS_PORT=2\nexport MESOS_PORT=3", "etc/default/mesos-slave": "MESOS_FRAMEWORKS_HOME=/$HOME",
		"etc/default/mesos": "MESOS_PORT=4\nHOME=h",
	}
	m := agentWith(t, files)
	contains(t, written(t, m), `listen = "0.0.0.0:2"`, `attributes = "a:b"`, `"/a b%-mezzo/agent"`, `frameworks_home = "/$HOME"`)
	contains(t, m.Report.String(), "such as line 2, are ignored")

	files[service] = strings.Replace(files[service], "/usr/sbin/mesos-agent", "/usr/bin/mesos-init-wrapper slave", 1)
	contains(t, written(t, agentWith(t, files)), `listen = "0.0.0.0:4"`, `frameworks_home = "/h"`)

	files["etc/open"] = "\nA='"
	for line, want := range map[string]string{
		"": "/etc/gone: file does not exist", "Environment=MESOS_HOSTNAME=%H": "specifiers", "EnvironmentFile=/etc/open": "line 2 has no closing quote",
	} {
		files[dropIn] = "[Service]\n" + line
		m := agentWith(t, files)
		if contains(t, m.Report.String(), want); m.Write() == nil {
			t.Errorf("%q is written", line)
		}
	}
}

func TestEnvironmentFileOption(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{Daemon: "master", EnvironmentFiles: []string{"/opt/env"}}, map[string]string{"opt/env": "MESOS_CLUSTER=$a b"})
	contains(t, written(t, m), `cluster = "$a b"`)
}
