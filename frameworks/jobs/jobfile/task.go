package jobfile

import (
	"fmt"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// TaskBlock has the settings of a task block that aren't stored with the task.
type TaskBlock struct {
	// Lifecycle is "init" for a step that runs to completion before the main task, or "sidecar" for a task that runs
	// beside the main task. The main task is the one task without a lifecycle. See docs/sidecars.md.
	Lifecycle string `hcl:"lifecycle,optional"`
	// EnvFile is a path, or a list of paths, to files with lines like NAME=VALUE. The files must be in the job file's folder or below.
	// Later files override earlier ones, and `env` overrides them all. The values become part of the job, so keep passwords in secrets.
	EnvFile *hcl.Attribute `hcl:"env_file,optional"`
	Rest    hcl.Body       `hcl:",remain"`
}

// decodeJobs decodes the job blocks in a body. Anything else in the body is an error.
func (f *File) decodeJobs(body hcl.Body, scope *hcl.EvalContext) ([]job.Spec, hcl.Diagnostics) {
	content, problems := body.Content(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "job", LabelNames: []string{"name"}}}})
	specs := make([]job.Spec, len(content.Blocks))
	for n, block := range content.Blocks {
		problems = append(problems, f.decodeJob(block, scope, &specs[n])...)
	}
	return specs, problems
}

// decodeJob decodes a job block. It decodes the task blocks separately, because an HCL schema can't express their optional label.
func (f *File) decodeJob(block *hcl.Block, scope *hcl.EvalContext, s *job.Spec) hcl.Diagnostics {
	rest := *block.Body.(*hclsyntax.Body) //nolint:forcetypeassert // parse only returns bodies of this type
	all := rest.Blocks
	rest.Blocks = nil
	var tasks hclsyntax.Blocks
	for _, b := range all {
		if b.Type == "task" {
			tasks = append(tasks, b)
		} else {
			rest.Blocks = append(rest.Blocks, b)
		}
	}
	if len(tasks) > 0 {
		rest.Blocks = append(rest.Blocks, &hclsyntax.Block{Type: "task", Body: &hclsyntax.Body{}})
	}
	problems := gohcl.DecodeBody(&rest, scope, s)
	s.Name = block.Labels[0]
	if len(tasks) == 0 {
		return problems
	}
	return append(problems, f.decodeTasks(tasks, scope, &s.Task)...)
}

func (f *File) decodeTasks(blocks hclsyntax.Blocks, scope *hcl.EvalContext, main *job.Task) (problems hcl.Diagnostics) {
	var companions []job.Container
	found := false
	for _, b := range blocks {
		c, own := f.decodeTask(b, scope)
		switch problems = append(problems, own...); {
		case c.Lifecycle != "":
			companions = append(companions, c)
		case found && !own.HasErrors():
			problems = append(problems, problemAt(b.DefRange(), "Two main tasks",
				`A job has one main task. Give each other task a name, and lifecycle = "init" or lifecycle = "sidecar"`))
		default:
			*main, found = c.Task, true
			main.Name = c.Name
		}
	}
	if !found {
		problems = append(problems, problemAt(blocks[0].DefRange(), "No main task", "One of the job's tasks must have no lifecycle"))
	}
	main.Containers = companions
	return problems
}

func (f *File) decodeTask(b *hclsyntax.Block, scope *hcl.EvalContext) (c job.Container, problems hcl.Diagnostics) {
	var settings TaskBlock
	body, problems := enabledBlocks(b.Body, scope)
	fraction, invalid := takeGPUFraction(body, scope)
	c.Task.GPUFraction, problems = fraction, append(problems, invalid...)
	problems = append(problems, gohcl.DecodeBody(body, scope, &settings)...)
	problems = append(problems, gohcl.DecodeBody(settings.Rest, scope, &c.Task)...)
	c.Lifecycle = job.Lifecycle(settings.Lifecycle)
	switch {
	case len(b.Labels) == 1:
		c.Name = b.Labels[0]
	case len(b.Labels) > 1 || c.Lifecycle != "":
		problems = append(problems, problemAt(b.DefRange(), "Invalid task block", `It needs one name, as in task "migrate" {}`))
	}
	if settings.EnvFile != nil {
		env, more := f.readEnvFiles(settings.EnvFile, scope)
		if problems = append(problems, more...); len(env) > 0 {
			maps.Copy(env, c.Task.Env)
			c.Task.Env = env
		}
	}
	return c, problems
}

// enabledBlocks returns a copy of a body without the blocks that have `enabled = false`. It also removes "enabled" from the other blocks.
func enabledBlocks(body *hclsyntax.Body, scope *hcl.EvalContext) (_ *hclsyntax.Body, problems hcl.Diagnostics) {
	result := *body
	result.Blocks = nil
	for _, b := range body.Blocks {
		block, inner, enabled := *b, *b.Body, true
		if a := inner.Attributes["enabled"]; a != nil {
			problems = append(problems, gohcl.DecodeExpression(a.Expr, scope, &enabled)...)
			inner.Attributes = maps.Clone(inner.Attributes)
			delete(inner.Attributes, "enabled")
			block.Body = &inner
		}
		if enabled {
			result.Blocks = append(result.Blocks, &block)
		}
	}
	return &result, problems
}

func problemAt(at hcl.Range, summary string, detail any) *hcl.Diagnostic {
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprint(detail, "."), Subject: &at}
}
