package migrate

import (
	"strings"
	"testing"
)

func TestZooKeeper(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{Daemon: "master", Args: []string{"--zk_session_timeout=20secs"}}, map[string]string{
		"etc/default/mesos-master": "ZK=file:///etc/mesos/zk", "etc/mesos/zk": "zk://u:hunter2@a:2181,b:2181/mesos/\n",
	})
	contains(t, written(t, m), `plugin "hook" "zookeeper" { config { url = "zk://u:hunter2@a:2181,b:2181/mesos-mezzo" session_timeout = "20secs" } }`)
	if text := written(t, migration(t, Options{Daemon: "master", Args: []string{"--zk_session_timeout=20secs"}}, nil)); strings.Contains(text, "zookeeper") {
		t.Error(text)
	}
	for _, url := range []string{"a:2181/mesos", "zk://u:hunter2@a:2181/", "zk:///mesos"} {
		m := migration(t, Options{Daemon: "master", Args: []string{"--zk=" + url}}, nil)
		if m.Write() == nil || strings.Contains(m.Report.String(), "hunter2") {
			t.Errorf("%s:\n%s", url, m.Report)
		}
	}
}

func TestAnonymousClients(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--authenticate_http":            `["frameworks", "reads"]`,
		"--authenticate":                 `["reads", "writes"]`,
		"--authenticate_http_frameworks": `["reads", "writes"]`,
		"--authenticate_http_readonly":   `["frameworks", "writes"]`,
		"--no-authenticate_http":         "",
		"--authenticate_frameworks --authenticate_http_readonly --authenticate_http_readwrite": "",
	} {
		text := written(t, migration(t, Options{Daemon: "master", Args: append(strings.Fields(flags), "--credentials=ops secret")}, nil))
		if contains(t, text, want); strings.Contains(text, "allow_anonymous") != (want != "") {
			t.Errorf("%s:\n%s", flags, text)
		}
	}
	contains(t, written(t, agentWith(t, nil, "--authenticate_http_readwrite", "--http_credentials=ops secret")), `allow_anonymous = ["reads"]`)
}
