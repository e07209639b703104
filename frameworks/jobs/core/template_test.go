package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// templated submits a service with one template.
func (w *world) templated(name string, n int, command, onChange string) {
	w.Helper()
	w.submit(`job %q { count = %d; task { command = %q; cpus = 1; port "http" {} health {}
		file "f" { content = "source"; template = true; on_change = %q } } }`, name, n, command, onChange)
}

// render pretends that the job's template was rendered with the given result, for each revision of the job that needs rendering.
func (w *world) render(name string, result job.RenderedFile) {
	result.Path = "f"
	for _, v := range w.state.Job(name).Templating(w.state.Instances(name)) {
		w.Rendered(v, []job.RenderedFile{result})
	}
	w.step()
	w.checkStore()
}

// files counts a job's tasks, grouped by the content that their template file had at launch.
func (w *world) files(name string) map[string]int {
	counts := map[string]int{}
	for _, p := range w.tasks {
		if p.Instance.Job == name {
			counts[p.Version.Spec.Task.FileBlocks[0].Content]++
		}
	}
	return counts
}

func (w *world) templateNotes(name string) []string {
	return w.state.Job(name).TemplateNotes(w.state.Instances(name))
}

func TestBrokenTemplateKeepsTheLastGoodFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.templated("web", 1, "v1", "restart")
	w.render("web", job.RenderedFile{Problem: "f:1: no such index"})
	w.pass(700)
	w.equal(w.launches, "0")
	w.contains(w.state.Job("web").Waiting, "until its template works: f:1: no such index")

	w.render("web", job.RenderedFile{Content: "good"})
	w.pass(10)
	w.render("web", job.RenderedFile{Problem: "f:1: no such index"})
	w.compact()
	w.restart()
	w.templated("web", 2, "v1", "restart")
	w.pass(10)
	w.equal(fmt.Sprint(w.files("web"), w.launches), "map[good:2] 2")
	w.contains(w.templateNotes("web"), "keeps its last good content")

	w.templated("web", 2, "v2", "restart") // another revision has the same template
	w.render("web", job.RenderedFile{Problem: "f:1: no such index"})
	w.pass(40)
	w.equal(fmt.Sprint(w.serving("web"), w.files("web"), len(w.state.Job("web").Renderings)), "map[v2:2] map[good:2] 1")

	w.done(w.Submit(job.Submission{Stop: []string{"web"}}))
	w.equal(len(w.state.Job("web").Renderings), "0")
	w.checkStore()
	w.checkCommitted()
}

func TestVersionWithoutGoodFileLeavesTheOldOneAlone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.web(2, "v1", "")
	w.pass(10)
	w.keep(2, 2)
	w.submit(`job "web" { count = 2; update { max_unavailable = 2 } task { command = "v2"; file "f" { content = "x"; template = true } } }`)
	w.render("web", job.RenderedFile{Problem: "broken"})
	w.pass(700)
	w.equal(w.state.Job("web").Deployment.Phase, "pending")
}

// The file changes every second, which is faster than a new instance can become healthy.
func TestChangesReplaceInstancesInRounds(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.templated("web", 3, "v1", "restart")
	for n := range 200 {
		if w.render("web", job.RenderedFile{Content: fmt.Sprintf("%03d", n)}); n == 10 {
			w.keep(3, 4)
		}
		if w.pass(1); n == 100 {
			w.restart()
		}
	}
	for content := range w.files("web") {
		if content < "100" {
			t.Errorf("an instance still has the file %s", content)
		}
	}
	w.pass(100)
	j := w.state.Job("web")
	w.equal([]any{w.files("web"), len(j.Versions), j.Deployment.Phase, j.Failures}, "[map[199:3] 1 succeeded 0]")
	w.checkCommitted()
}

func TestInstanceThatIsNeverReadyGetsTheNewFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.templated("web", 1, "sick", "restart")
	w.render("web", job.RenderedFile{Content: "old"})
	w.pass(5)
	w.render("web", job.RenderedFile{Content: "new"})
	w.pass(40)
	w.equal(w.files("web"), "map[new:1]")
}

func TestOnlyInstancesThatCannotGetTheirFilesAreReplaced(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.templated("web", 2, "v1", "signal")
	w.render("web", job.RenderedFile{Content: "old"})
	w.pass(10)
	w.keep(2, 3)
	w.render("web", job.RenderedFile{Content: "new"})
	w.pass(30)
	w.equal(w.files("web"), "map[old:2]")
	w.contains(w.templateNotes("web"), "2 of the instances don't have")

	all := w.state.Instances("web")
	w.Delivered(all[0].ID, 2, "")
	w.Delivered(all[1].ID, 2, "not allowed")
	w.step()
	w.pass(30)
	w.equal(fmt.Sprint(w.files("web"), w.tasks[all[0].ID] != nil), "map[new:1 old:1] true")
	w.equal(w.templateNotes("web"), "[running instances can't get new files, so they are replaced: not allowed]")
}

// follow runs for the given number of seconds. Every second, it renders each job's file as the list of serving instances of reads[job].
// If deny is true, every delivery fails.
func (w *world) follow(seconds int, reads map[string]string, deny bool) {
	for range seconds {
		for _, j := range w.state.Jobs() {
			var ids []string
			for _, i := range w.state.Instances(reads[j.Name]) {
				if i.Serving() {
					ids = append(ids, i.ID)
				}
			}
			w.render(j.Name, job.RenderedFile{Content: strings.Join(ids, " "), Jobs: []string{reads[j.Name]}})
			for _, i := range w.state.Instances(j.Name) {
				r := w.state.Job(j.Name).Rendering(i.Revision)
				if files, _ := r.Deliverable(j.TaskOf(i).Templates(), i.Templated); len(files) > 0 {
					w.Delivered(i.ID, r.Generation, map[bool]string{true: "not allowed"}[deny])
				}
			}
		}
		w.pass(1)
	}
}

func TestJobsThatReplaceEachOtherComeToRest(t *testing.T) {
	t.Parallel()
	for _, onChange := range []string{"restart", "signal"} {
		w, reads := newWorld(t, "a", "b"), map[string]string{"a": "b", "b": "a", "self": "self"}
		for _, name := range []string{"a", "b", "self"} {
			w.templated(name, 2, "v1", onChange)
		}
		w.follow(200, reads, true)
		launches := w.launches
		w.restart()
		w.follow(60, reads, true)
		w.equal(w.launches, fmt.Sprint(launches))
		w.contains(slices.Concat(w.templateNotes("a"), w.templateNotes("b")), "instances keep their old files")
		w.contains(w.templateNotes("self"), "the endpoints that self reads")
	}
}

// Jobs "a" and "b" read each other's endpoints. A change restarts "a" but only sends a signal to "b", so there is no restart loop.
func TestLoopWithASignalIsNone(t *testing.T) {
	t.Parallel()
	w, reads := newWorld(t, "a"), map[string]string{"a": "b", "b": "a"}
	w.templated("a", 1, "v1", "restart")
	for n := range 2 * rollout.MaxRounds {
		w.templated("b", 1, fmt.Sprint("v", n), "signal")
		w.follow(40, reads, false)
		w.equal(w.files("a"), fmt.Sprintf("map[%s:1]", w.state.Instances("b")[0].ID))
	}
}

func TestInstanceWithTemplatesKnowsItsContainer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.templated("web", 1, "v1", "none")
	w.render("web", job.RenderedFile{})
	w.pass(2)
	for _, id := range []string{"c1", strings.Repeat("x", 1000)} {
		s := &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &w.state.Instances("web")[0].ID}, State: mesos.TaskState_TASK_RUNNING.Enum(),
			ContainerStatus: &mesos.ContainerStatus{ContainerId: &mesos.ContainerID{Value: &id}},
		}
		Trim(s)
		w.Update(s)
		w.step()
		w.equal(w.state.Instances("web")[0].Templated.Container, "c1")
	}
}

func TestFilesArriveWithoutRoomForAReplacement(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ task, more string }{
		{`port "http" { static = 80 } health {}`, ""}, {"", `constraint "hostname" { max_per = 1 }`}, {"cpus = 5", ""},
	} {
		w := newWorld(t, "a", "b")
		w.submit(`job "web" { count = 2; task { command = "x"; %s; file "f" { content = "source"; template = true } } %s }`, c.task, c.more)
		w.render("web", job.RenderedFile{Content: "old"})
		w.pass(10)
		w.keep(1, 2)
		w.render("web", job.RenderedFile{Content: "new"})
		w.pass(40)
		w.equal([]any{c, w.files("web"), w.launches, w.state.Job("web").Waiting}, fmt.Sprintf("[%v map[new:2] 4 ]", c))
	}
}
