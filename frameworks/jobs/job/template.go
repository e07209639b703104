package job

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The values of File.OnChange.
const (
	OnChangeRestart = "restart"
	OnChangeSignal  = "signal"
	OnChangeNone    = "none"
)

// Rendering holds the output of a revision's templates. It's kept outside of Version, so new output doesn't change the job's history.
type Rendering struct {
	Revision int            `json:"revision"`
	Files    []RenderedFile `json:"files"`
	// Generation counts the changes to Files. Changed is the time of the latest change.
	Generation int       `json:"generation,omitempty"`
	Changed    time.Time `json:"changed,omitzero"`
	// Round is the value that Generation had when the scheduler last began a round of instance replacements. The round
	// replaces older instances that need the new files. Rounds counts the recent rounds.
	Round  int `json:"round,omitempty"`
	Rounds int `json:"rounds,omitempty"`
	// Loop is set if the scheduler has stopped replacing instances because jobs keep restarting each other in a cycle. It
	// names the job in the cycle whose template reads this job's endpoints. A job that reads its own endpoints names itself.
	Loop string `json:"loop,omitempty"`
	// Undelivered says why an instance couldn't receive its files. The next successful delivery clears it.
	Undelivered string `json:"undelivered,omitempty"`
}

// RenderedFile is the result of a template.
type RenderedFile struct {
	Path string `json:"path"`
	// Content is the last result that rendered without errors. Since is the generation when Content last changed, or 0 if it never did.
	Content string `json:"content,omitempty"`
	Since   int    `json:"since,omitempty"`
	// Problem says why the template fails now.
	Problem string `json:"problem,omitempty"`
	// Jobs lists the jobs whose endpoints the template reads. If any of them don't exist, Missing names one.
	Jobs    []string `json:"jobs,omitempty"`
	Missing string   `json:"missing,omitempty"`
}

// Templated tracks which generation of the rendered files an instance has.
type Templated struct {
	// Launched is the Rendering's generation at the instance's launch. Delivered is the latest generation that the instance received.
	Launched  int `json:"launched"`
	Delivered int `json:"delivered"`
	// Undelivered is set while newer files can't be delivered to the instance.
	Undelivered bool `json:"undelivered,omitempty"`
	// Container is the ID of the instance's container, once the instance is running.
	Container string `json:"container,omitempty"`
	// Parent is the ID of the parent container, if the job has several tasks.
	Parent string `json:"parent,omitempty"`
}

// ValidName reports whether name is a valid job name.
func ValidName(name string) bool { return len(name) <= 128 && jobName().MatchString(name) }

// Templates returns the task's template files, then any files generated for its FrontDoor (HAProxy). Rendering.Files has the same order.
func (t *Task) Templates() (all []File) {
	for _, f := range t.FileBlocks {
		if f.Template {
			all = append(all, f)
		}
	}
	return append(all, t.FrontDoor.Files()...)
}

// Rendering returns the rendering of a revision, or nil.
func (j *Job) Rendering(revision int) *Rendering {
	if n := slices.IndexFunc(j.Renderings, func(r *Rendering) bool { return r.Revision == revision }); n >= 0 {
		return j.Renderings[n]
	}
	return nil
}

// Templating returns the versions whose templates need rendering: one for each revision that has instances or may start some.
func (j *Job) Templating(instances []*Instance) (all []*Version) {
	if j.Stopped {
		return nil
	}
	for _, v := range slices.Backward(j.Versions) {
		if len(v.Spec.Task.Templates()) == 0 || slices.ContainsFunc(all, func(o *Version) bool { return o.Revision == v.Revision }) {
			continue
		}
		if run := j.LastRun(); v == j.Current() || v.Number == j.Stable || v.Number == run.Version && run.Phase.Active() ||
			slices.ContainsFunc(instances, func(i *Instance) bool { return i.Revision == v.Revision }) {
			all = append(all, v)
		}
	}
	return all
}

// Size returns about how many bytes the files take. r can be nil.
func (r *Rendering) Size() (size int) {
	for _, f := range cmp.Or(r, &Rendering{}).Files {
		size += len(f.Path) + len(f.Content) + len(f.Problem) + len(f.Missing)
		for _, name := range f.Jobs {
			size += len(name)
		}
	}
	return size
}

// Deliverable returns the files that a running instance has yet to receive, and the signals to send after delivering them.
func (r *Rendering) Deliverable(templates []File, has Templated) (files []RenderedFile, signals []string) {
	for n, f := range r.Files {
		if t := templates[n]; f.Since > has.Delivered && t.OnChange != OnChangeRestart {
			if files = append(files, f); t.Signal != "" && !slices.Contains(signals, t.Signal) {
				signals = append(signals, t.Signal)
			}
		}
	}
	return files, signals
}

// TemplateNotes says what is wrong with a job's templates, and how many of its instances don't have the latest files yet.
func (j *Job) TemplateNotes(instances []*Instance) (notes []string) {
	for _, v := range j.Templating(instances) {
		r, templates, behind := j.Rendering(v.Revision), v.Spec.Task.Templates(), 0
		if r == nil {
			continue
		}
		for _, i := range instances {
			if files, _ := r.Deliverable(templates, i.Templated); i.Revision == r.Revision && len(files) > 0 {
				behind++
			}
		}
		if behind > 0 {
			notes = append(notes, fmt.Sprintf("%d of the instances don't have the latest files yet", behind))
		}
		notes = append(notes, r.notes(&v.Spec)...)
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// Behind finds the serving instances with outdated files. It maps each instance's host to the last generation that the instance received.
func (j *Job) Behind(instances []*Instance) map[string]int {
	hosts := map[string]int{}
	for _, i := range instances {
		if r := j.Rendering(i.Revision); r != nil && i.Serving() {
			if files, _ := r.Deliverable(j.TaskOf(i).Templates(), i.Templated); len(files) > 0 {
				hosts[i.Host] = i.Templated.Delivered
			}
		}
	}
	return hosts
}

func (r *Rendering) notes(s *Spec) (notes []string) {
	for _, f := range r.Files {
		if f.Problem != "" && f.Since > 0 { // if the template has never rendered, the job's waiting message reports the problem
			notes = append(notes, fmt.Sprintf("%.200s keeps its last good content, because its template fails: %s", f.Path, f.Problem))
		}
		if f.Missing != "" {
			notes = append(notes, fmt.Sprintf("%.200s lists the endpoints of %q, but there is no such job", f.Path, f.Missing))
		}
	}
	if r.Undelivered != "" && s.Type == Batch {
		notes = append(notes, "running instances can't get new files: "+r.Undelivered)
	} else if r.Undelivered != "" {
		notes = append(notes, "running instances can't get new files, so they are replaced: "+r.Undelivered)
	}
	if r.Loop != "" {
		notes = append(notes, fmt.Sprintf(`instances keep their old files, because replacing them changes the endpoints that %s reads, `+
			`which replaces them again; use on_change = "signal"`, r.Loop))
	}
	return notes
}

// normalizeTemplates checks the template settings of the task's files. Package jobfile checks their content.
func (s *Spec) normalizeTemplates(p *problems) {
	for _, c := range s.Task.Containers {
		p.require(len(c.Task.Templates()) == 0 || c.Lifecycle != "", "the files of a pod can't be templates")
	}
	for n := range s.Task.FileBlocks {
		f := &s.Task.FileBlocks[n]
		if !f.Template {
			p.require(f.OnChange+f.Signal == "", "file %.40q: on_change and signal need template = true", f.Path)
			continue
		}
		switch {
		case f.Signal != "":
			f.OnChange = cmp.Or(f.OnChange, OnChangeSignal)
		case s.Type == Batch:
			f.OnChange = cmp.Or(f.OnChange, OnChangeNone)
		}
		p.choice("file.on_change", &f.OnChange, OnChangeRestart, OnChangeSignal, OnChangeNone)
		p.require(s.Type != Batch || f.OnChange != OnChangeRestart, `file %.40q: a batch job can't have on_change = "restart"`, f.Path)
		p.require(f.Signal == "" || f.OnChange == OnChangeSignal, `file %.40q: signal needs on_change = "signal"`, f.Path)
		if f.OnChange == OnChangeSignal {
			p.choice("file.signal", &f.Signal, "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH")
		}
	}
}
