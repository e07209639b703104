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
	project := files{"password.txt": "x", "compose.yaml": "name: shop\n" + web(`ports: ["8080:80"]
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
		`'host_path':'/srv/fonts'`, `'name':'pr-1_password'`, `'name':'pr-1_shop_shared'`,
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

func TestPreviewGetsOnlyTheExternalSecretsThatTheFileNames(t *testing.T) {
	t.Parallel()
	project := files{"compose.yaml": "name: shop\n" + web("secrets: [password, renamed, payments]") + `
secrets:
  password: {external: true}
  renamed: {external: true, name: live}
  payments: {external: true, x-mezzo: {preview_name: preview_payments}}
`}
	own := []string{"pr-1_shop_password", "pr-1_shop_renamed", "preview_payments"}
	for _, c := range []struct {
		options compose.Options
		want    []string
	}{
		{compose.Options{}, []string{"password", "live", "payments"}},
		{compose.Options{Name: "pr-1", Preview: true}, own},
		{compose.Options{Name: "pr-1-shop", Preview: true}, own},
		{compose.Options{Env: []string{"COMPOSE_PROJECT_NAME=pr-1"}, Preview: true}, own},
	} {
		p := mustLoad(t, project, c.options)
		if got := p.Jobs[0].SecretNames(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.options, got, c.want)
		}
		if slices.ContainsFunc(p.Notes, func(n compose.Note) bool { return n.Kind == compose.Warning }) {
			t.Errorf("%+v: got the notes %q", c.options, p.Notes)
		}
	}
}

func TestBadPreviewNamesAreRefused(t *testing.T) {
	t.Parallel()
	for definition, want := range map[string]string{
		"{external: true, x-mezzo: {preview: true}}":           "has one key",
		"{environment: A, x-mezzo: {preview_name: b}}":         "is for external secrets",
		"{external: true, x-mezzo: {preview_name: pr-1_live}}": "would be deleted with the preview",
	} {
		file := web("secrets: [a]") + "\nsecrets:\n  a: " + definition
		_, err := compose.Load(t.Context(), compose.Options{Name: "pr-1", Preview: true, Files: []string{"-"}, Stdin: []byte(file)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", definition, err, want)
		}
	}
}

func TestPreviewsOfTwoProjectsShareNoVolume(t *testing.T) {
	t.Parallel()
	volumeOf := func(project string, stored ...string) string {
		file := files{"compose.yaml": "name: ${PROJECT}\n" + web("volumes: [data:/data]") + "\nvolumes: {data: {}}"}
		options := compose.Options{Name: "pr-1", Preview: true, Env: []string{"PROJECT=" + project}, StoredVolumes: stored}
		return mustLoad(t, file, options).Jobs[0].Task.Volumes[0].Name
	}
	if shop := volumeOf("shop"); shop == volumeOf("blog") || shop != volumeOf("shop", shop) {
		t.Errorf("shop has %s, blog has %s, and shop then has %s", shop, volumeOf("blog"), volumeOf("shop", shop))
	}
	const released = "pr-1_data-3a6eb0" // as 0.3.0 has named it
	if got := volumeOf("shop", "web_"+released); got != released {
		t.Errorf("got %s, want %s", got, released)
	}
}

func TestLongPreviewNamesFitAndDiffer(t *testing.T) {
	t.Parallel()
	stem := strings.Repeat("x", 62)
	a, b := compose.LongPreviewName("pr-1", stem+"a"), compose.LongPreviewName("pr-1", stem+"b")
	if a == b || compose.GroupName(a) != a || !strings.HasPrefix(a, "pr-1-") {
		t.Errorf("got %s and %s", a, b)
	}
}
