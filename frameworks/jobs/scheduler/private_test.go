package scheduler

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// privateJob returns a job as the scheduler stores it, except that it isn't sealed. A job whose name begins with pr- is a preview.
func privateJob(t *testing.T, name string, networks ...job.PrivateNetwork) job.Spec {
	t.Helper()
	spec := job.Spec{Name: name, Preview: strings.HasPrefix(name, "pr-"), Task: job.Task{Image: "app", PrivateNetworks: networks}}
	if err := spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	if err := spec.ChooseNetwork(job.Site{Default: clusternet.Name}, nil); err != nil {
		t.Fatal(err)
	}
	return spec
}

func stateWith(specs ...job.Spec) *job.State {
	var c job.Change
	for _, s := range specs {
		c.Jobs = append(c.Jobs, &job.Job{Name: s.Name, Versions: []*job.Version{{Number: 1, Spec: s}}})
	}
	return job.NewState().Apply(c)
}

func TestPrivateNetworksBecomeALabel(t *testing.T) {
	t.Parallel()
	back, forged := job.PrivateNetwork{Name: "back", Internal: true}, job.PrivateNetwork{Name: "shop_back", Shared: true, ID: "shop_back"}
	for want, spec := range map[string]job.Spec{
		"":                                 privateJob(t, "shop/plain"),
		"edge,shop_back/internal":          privateJob(t, "shop/app", back, job.PrivateNetwork{Name: "edge", Shared: true}),
		"preview:pr-1:pr-1_default;sealed": privateJob(t, "pr-1/plain"),
		"preview:pr-1:shop_back;sealed":    privateJob(t, "pr-1/spy", forged),
	} {
		spec.Seal()
		puller := job.PullerOf(&job.Version{Spec: spec}, &spec.Task)
		for _, s := range []job.Spec{spec, puller.Spec} {
			if got := previewedNetworkLabels(s)[clusternet.PrivateLabel]; got != want {
				t.Errorf("%s: the label is %q, want %q", s.Name, got, want)
			}
		}
	}
}

func TestDockerParametersDontUnsealAPreview(t *testing.T) {
	t.Parallel()
	for _, parameter := range []string{"network=cluster", "net=cluster"} {
		spec := job.Spec{Name: "pr-1/spy", Preview: true, Task: job.Task{Image: "app", DockerParameters: []string{parameter}}}
		if spec.Seal(); !spec.Task.Private().Sealed {
			t.Errorf("%s: the preview isn't sealed", parameter)
		}
	}
}

func TestBadPrivateNetworks(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"private_network": [{"name": "preview:pr-1:a"}]`:         "a private network's name",
		`"private_network": [{"name": "a"}, {"name": "a"}]`:       "listed twice",
		`"private_network": [{"name": "a", "aliases": ["b c"]}]`:  "an alias is",
		`"private_network": [{"name": "a"}], "networks": ["lan"]`: `the network "cluster"`,
		`"network_labels": {"cluster": {"mezzo.private": "a"}}`:   "mezzo.private is reserved",
	} {
		if _, err := exposingSpec(t, fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", fields, err, want)
		}
	}
}

func TestAnOpenPreviewIsSealedAsAWhole(t *testing.T) {
	t.Parallel()
	web, db, other := privateJob(t, "pr-1/web"), privateJob(t, "pr-1/db"), privateJob(t, "pr-2/web")
	sealed := other
	sealed.Seal()
	for name, c := range map[string]struct {
		job.Submission

		open bool
	}{
		"one job":   {job.Submission{Jobs: []job.Spec{web}}, true},
		"scaling":   {job.Submission{Jobs: []job.Spec{web, db}, Scaled: []string{web.Name, db.Name}}, true},
		"all jobs":  {job.Submission{Jobs: []job.Spec{web, db}}, false},
		"a release": {job.Submission{Jobs: []job.Spec{web}, Release: &job.ReleaseRequest{}}, false},
	} {
		want := map[string]bool{}
		if c.open {
			want["pr-1"] = true
		}
		if got := openPreviews(stateWith(web, db, sealed), &c.Submission); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestBackupsReachTheirGroupAndTheOutside(t *testing.T) {
	t.Parallel()
	db := privateJob(t, "shop/db", job.PrivateNetwork{Name: "back", Internal: true, Aliases: []string{"sql"}})
	plain, store := privateJob(t, "shop/plain"), privateJob(t, "shop/store", job.PrivateNetwork{Name: "files"})
	state := stateWith(db, plain, store, privateJob(t, "blog/db", job.PrivateNetwork{Name: "back"}))
	want := []job.PrivateNetwork{{Name: "back", ID: "shop_back"}, {Name: "files", ID: "shop_files"}}
	if got := state.NetworksForBackups(&db); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := state.NetworksForBackups(&plain); got != nil {
		t.Errorf("a job without private networks got %v", got)
	}
}
