package command

import (
	"bytes"
	"encoding/json"
	"maps"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/catalog"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// storedJobs returns a file's jobs as a scheduler would return them.
func storedJobs(t *testing.T, f *jobfile.File, values map[string]string) (specs []*job.Spec) {
	t.Helper()
	jobs, err := f.Jobs(values)
	if err != nil {
		t.Fatal(err)
	}
	data, _ := json.Marshal(jobs)
	if err := json.Unmarshal(data, &specs); err != nil {
		t.Fatal(err)
	}
	return specs
}

func TestSettingsAreInferredFromEveryPackage(t *testing.T) {
	t.Parallel()
	cases := map[string][]string{
		"cron": {"command=a $b|schedule=@daily"}, "windows-cron": {"command=dir|schedule=@daily"}, "windows-ping": {"host=h"},
		"hello": {"", "private=false", "count=1|text=", "count=0|text=two\nlines"}, "nginx": {"image=n:1|count=3|text=<b>"},
		"load-log": {"seconds=7"}, "postgres": {"image=p:1|mem=2048|volume=v|size=20GiB"}, "redis": {"image=r:1|mem=64|data=/d"},
		"ingress": {
			"", "image=none|haproxy=/h|http_port=8080|https_port=8443|redirect_port=444|cpus=0.5|mem=256|max_surge=0",
			"machines=edge-.*|tcp_ports=5432,7000-7009|acme_email=a@example.com|acme_directory=https://acme.example.com/d",
		},
		"monitoring": {
			"", "webhook=https://example.com/t0ken|interval=5s|size=1GiB|keep=2d|keep_size=1GB|mem=512|alertmanager_image=a:1|image=p:1",
			"smtp=mail:25|mail_to=a@b, c@d|mail_from=e@f|smtp_user=u|smtp_password=p: 1|smtp_tls=false|machines=m",
			"team_alerts=a=https://example.com/t0ken\nb=c@d|rules=groups: []\n|scrape_configs=scrape_configs: []|smtp=mail:465",
		},
		"ray": {
			"", "private=false",
			"image=none|bin=/v/bin|cpus=3|mem=1000|gpus=1|max_workers=7|idle_timeout=9|drain_timeout=11|head_cpus=2|head_mem=3000",
		},
		"slurm": {"", "image=none|shared=/nfs|python=/p|settings=A=1", "image=s:1|shared=/nfs|volume=v|dns_domain=d|cpus=3|gpus=2"},
	}
	names, _ := catalog.Catalog("").Names(t.Context())
	for _, name := range names {
		f, err := catalog.Catalog("").Get(t.Context(), name)
		if err != nil || len(cases[name]) == 0 {
			t.Fatalf("package %s: %v, with %d cases", name, err, len(cases[name]))
		}
		for _, settings := range cases[name] {
			want := map[string]string{}
			for setting := range strings.SplitSeq(settings, "|") {
				if key, value, found := strings.Cut(setting, "="); found {
					want[key] = value
				}
			}
			stored := storedJobs(t, f, want)
			got, unknown := storedSettings(f, stored)
			if len(unknown) > 0 || !reflect.DeepEqual(storedJobs(t, f, got), stored) || settings == "" && len(got) > 0 {
				t.Errorf("%s: got %q and the unknown %v, want %q", name, got, unknown, want)
			}
		}
	}
}

// The release's monitoring has no record of its settings, and its files differ from today's.
func TestSettingsOfTheReleasesMonitoring(t *testing.T) {
	t.Parallel()
	source, err := exec.CommandContext(t.Context(), "git", "show", recorded.Release+":frameworks/jobs/catalog/monitoring.hcl").Output()
	if err != nil {
		t.Fatal(err)
	}
	old, err := jobfile.Read("monitoring", bytes.NewReader(source))
	if err != nil {
		t.Fatal(err)
	}
	f, _ := catalog.Catalog("").Get(t.Context(), "monitoring")
	for _, chosen := range []map[string]string{{}, {
		"webhook": "https://example.com/t0ken", "interval": "5s", "image": "p:1", "size": "1GiB", "machines": "m",
		"smtp": "mail:465", "mail_to": "a@b", "mail_from": "c@d", "smtp_user": "u", "smtp_password": "p: 1", "smtp_tls": "false",
	}} {
		if got, unknown := storedSettings(f, storedJobs(t, old, chosen)); !maps.Equal(got, chosen) || len(unknown) > 0 {
			t.Errorf("got %q and the unknown %v, want %q", got, unknown, chosen)
		}
	}
}

func TestBadTeamAlerts(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"shop":                            "entry 1 of team_alerts must be",
		"a=http://h/ shop=ftp://u@t0ken/": "entry 2 of team_alerts must be",
		"shop=https:///t0ken":             "entry 1 of team_alerts must be",
		`a"b=http://h/t0ken`:              "entry 1 of team_alerts must be",
		"shop=http://h/t0ken shop=a@b":    "names the team shop twice",
		"shop=a@b,c@d":                    "to mail alerts to the team shop, set smtp",
	} {
		_, err := checkTeamAlerts(map[string]string{"team_alerts": text})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "t0ken") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func packageWith(t *testing.T, command string) *jobfile.File {
	t.Helper()
	f, err := jobfile.Read("p", strings.NewReader(`
		variable "port" { default = 80 }
		variable "mode" { default = "a" }
		variable "key" {
		  default   = ""
		  sensitive = true
		}
		job "p" {
		  task { command = "`+command+`" }
		}`))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestStoredSettings(t *testing.T) {
	t.Parallel()
	f, changed := packageWith(t, "s ${var.port} ${var.mode} ${var.key}"), packageWith(t, "t ${var.port} ${var.mode} ${var.key}")
	chosen := map[string]string{"port": "81", "key": "hunter2"}
	stored := storedJobs(t, f, chosen)
	if _, unknown := storedSettings(changed, stored); !slices.Equal(unknown, []string{"port", "mode", "key"}) {
		t.Errorf("without a record, a changed package has the unknown settings %v", unknown)
	}
	record := recordSettings(f, chosen)
	stored[0].Meta = map[string]string{settingsKey: record}
	if values, unknown := storedSettings(changed, stored); values["port"] != "81" || !slices.Equal(unknown, []string{"key"}) {
		t.Errorf("with a record, a changed package has %v and the unknown settings %v", values, unknown)
	}
	var old installed
	if old.values, old.unknown = storedSettings(f, stored); !maps.Equal(old.values, chosen) || len(old.unknown) > 0 {
		t.Errorf("got %+v, want %v", old, chosen)
	}
	values, err := old.kept(f, []string{"port"})
	if err != nil || !maps.Equal(values, map[string]string{"key": "hunter2"}) {
		t.Errorf("after a reset, got %v, %v", values, err)
	}
	want := []string{`port: "81" -> "80" (default)`, "unchanged: key=(hidden)"}
	if got := old.changes(f, values); !slices.Equal(got, want) || strings.Contains(record, "hunter2") {
		t.Errorf("got the changes %q and the record %s", got, record)
	}
	if _, err := old.kept(f, []string{"prot"}); err == nil {
		t.Error("an unknown setting can be reset")
	}
}

func TestPasswordsAreHiddenByTheirNames(t *testing.T) {
	t.Parallel()
	for name, hidden := range map[string]bool{"db_password": true, "API_TOKEN": true, "api_key": true, "keyboard": false, "passes": false} {
		f, values := &jobfile.File{Variables: []jobfile.Variable{{Name: name}}}, map[string]string{name: "hunter2"}
		for _, text := range append(installed{values: values}.changes(f, values), recordSettings(f, values)) {
			if strings.Contains(text, "hunter2") == hidden {
				t.Errorf("%s: got %s, want hidden = %t", name, text, hidden)
			}
		}
	}
}
