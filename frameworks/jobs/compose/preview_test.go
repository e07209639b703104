package compose_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestPreviewTakesNothingFromItsOriginal(t *testing.T) {
	t.Parallel()
	project := files{"password.txt": "x", "compose.yaml": web(`ports: ["8080:80"]
volumes: [plain:/p, named:/a, outside:/b, nfs:/c, /srv/live:/d, "/srv/fonts:/e:ro"]
secrets: [password, shared]
x-mezzo:
  backup: {secret: restic}
  route:
    - {host: example.com, secret: certificate}
    - {host: "*.example.com"}
    - {tcp_port: 7000}`) + `
volumes:
  plain: {driver: local}
  named: {name: live}
  outside: {name: live2, external: true}
  nfs: {driver: nfs, driver_opts: {share: live}}
secrets:
  password: {name: live, file: password.txt}
  shared: {external: true}
`}
	p := mustLoad(t, project, compose.Options{Name: "pr-1", Preview: true})
	wantJob(t, p, "pr-1/web", `'preview':true`, `'port':[{'name':'80','listen':80}]`, `'name':'pr-1_named-`, `'name':'pr-1_srv-live-`,
		`'host_path':'/srv/fonts'`, `'name':'pr-1_password'`, `'name':'shared'`,
		`'route':[{'host':'pr-1.example.com'},{'host':'*.pr-1.example.com'}]`)
	text, _ := json.Marshal([]any{p.Jobs, p.Secrets})
	for _, taken := range []string{`"live`, "/srv/live", "backup", "driver"} {
		if strings.Contains(string(text), taken) {
			t.Errorf("the preview has %s: %s", taken, text)
		}
	}

	if got := slices.Sorted(slices.Values(p.Replaced)); !slices.Equal(got, []string{"/srv/live", "live", "live2", "pr-1_nfs"}) {
		t.Errorf("replaced: %v", got)
	}

	renamed := mustLoad(t, project, compose.Options{Name: "pr-1"})
	wantJob(t, renamed, "pr-1/web", `'name':'live'`, `'prefer':8080`, `'host':'example.com'`, `'backup':`)
}

func TestPreviewOnTheAgentsNetworkIsRefused(t *testing.T) {
	t.Parallel()
	options := compose.Options{Name: "pr-1", Preview: true, Files: []string{"-"}, Stdin: []byte(web("network_mode: host"))}
	_, err := compose.Load(t.Context(), options)
	if err == nil || !strings.Contains(err.Error(), "could take the original's ports") {
		t.Errorf("got %v", err)
	}
}
