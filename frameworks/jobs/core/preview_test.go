package core

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func previewJob(name, project, task string) string {
	return fmt.Sprintf("job %q { preview = true; preview_of = %q; task { command = \"run\"; %s } }\n", name, project, task)
}

func TestPreviewAdmitsNoOtherProject(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit("%s", `job "shop/db" { task { command = "db" } }`+"\n"+previewJob("pr-1/db", "", ""))
	w.submit("%s", previewJob("pr-1/web", "shop", "")) // a preview without a project goes to the first one that runs it
	for file, want := range map[string]string{
		previewJob("pr-1/db", "blog", ""):                                   "a preview of another project",
		previewJob("pr-1/new", "blog", ""):                                  "a preview of another project",
		previewJob("pr-2/a", "shop", "") + previewJob("pr-2/b", "blog", ""): "a preview of another project",
		previewJob("pr-1/db", "", ""):                                       "set preview_of",
		previewJob("shop/new", "blog", ""):                                  "has lasting jobs",
	} {
		_, err := w.Submit(w.parse(file))
		w.contains(err, want)
	}
	w.purgeAll(true, "pr-1/db", "pr-1/web")
	w.submit("%s", previewJob("pr-1/db", "blog", ""))
}

func TestPreviewsScheduleIsOffUnlessTurnedOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	deploy := func(name, project string, on bool) {
		w.submit("%s", fmt.Sprintf(`job %q { type = "batch"; preview = true; preview_of = %q; task { command = "true" }
			cron { schedule = "@every 1m"; in_previews = %t } }`, name, project, on))
	}
	runs := func() []int {
		w.pass(5)
		w.time = w.time.Add(time.Minute)
		w.pass(20)
		return []int{len(w.state.Job("a/off").Runs), len(w.state.Job("b/on").Runs), len(w.state.Job("c/old").Runs)}
	}
	deploy("a/off", "shop", false)
	deploy("b/on", "shop", true)
	deploy("c/old", "", false)
	if got, want := runs(), []int{0, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v runs, want %v", got, want)
	}
	deploy("c/old", "shop", false)
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{*w.state.Job("a/off").Spec()}, Restart: true}))
	if got, want := runs(), []int{1, 2, 1}; !slices.Equal(got, want) || !w.state.Job("c/old").NextRun.IsZero() {
		t.Errorf("got %v runs, want %v and no next run", got, want)
	}
}

func TestPurgeFreesOnlyThePreviewsUnusedSecrets(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	secrets, blocks := map[string][]byte{}, ""
	for n, name := range []string{"pr-1-shop_key", "pr-1_shop_external", "pr-1-shop_lent", "pr-1-shop_db", "pr-1_blog_key", "shared"} {
		secrets[name], blocks = []byte("x"), blocks+fmt.Sprintf(`secret %q { env = "S%d" } `, name, n)
	}
	w.done(w.Submit(job.Submission{Secrets: secrets}))
	w.submit("%s", previewJob("pr-1-shop/web", "shop", blocks)+
		previewJob("pr-1-shop/db", "shop", `secret "pr-1-shop_db" { env = "S" } volume "d" { name = "own" }`)+
		`job "other" { task { command = "run"; secret "pr-1-shop_lent" { env = "S" } } }`)
	w.submit(`job "other" { task { command = "run" } }`) // it can still go back
	w.pass(20)
	group := []string{"pr-1-shop/web", "pr-1-shop/db"}
	for _, c := range []struct {
		submission job.Submission
		want       []string
	}{
		{job.Submission{Stop: group}, nil},
		{job.Submission{Stop: []string{"other"}, Purge: true}, nil},
		{job.Submission{Stop: group, Purge: true}, []string{"pr-1-shop_key", "pr-1_shop_external"}},
		{job.Submission{Stop: group, Purge: true, Volumes: true}, []string{"pr-1-shop_db", "pr-1-shop_key", "pr-1_shop_external"}},
	} {
		if got := w.state.SecretsFreedBy(c.submission); !slices.Equal(got, c.want) {
			t.Errorf("%+v frees %q, want %q", c.submission, got, c.want)
		}
	}
}
