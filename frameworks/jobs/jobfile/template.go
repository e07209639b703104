package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// maxTemplateJobs limits how many different jobs one template can pass to endpoints().
const maxTemplateJobs = 32

// Template is a file in HCL's template language that can read the endpoints of jobs. Templates are untrusted, so a
// meter limits the work that they do. A Template isn't safe for concurrent use.
type Template struct {
	// Jobs is the sorted list of jobs whose endpoints the template reads.
	Jobs []string
	// Masters implements the template function masters(). It returns nil while the addresses are unknown. Set it before calling Render.
	Masters func() []string
	// FrontDoors is the result of the template function front_doors().
	FrontDoors []string

	name  string
	root  hclsyntax.Expression
	meter meter
}

// Endpoint is what a template can see of an instance.
type Endpoint struct {
	Instance, Address string
	Index             int
	Ports             []job.BoundPort
}

// ParseTemplate checks a template. Errors begin with the name, the line and the column.
func ParseTemplate(name, source string) (*Template, error) {
	name = fmt.Sprintf("%.200s", name)
	tokens, _ := hclsyntax.LexTemplate([]byte(source), name, hcl.InitialPos) // the parser reports the same errors
	if err := checkTokens(tokens); err != nil {
		return nil, err
	}
	root, problems := hclsyntax.ParseTemplate([]byte(source), name, hcl.InitialPos)
	if problems.HasErrors() {
		return nil, problems[0]
	}
	if unknown := root.Variables(); len(unknown) > 0 {
		return nil, fmt.Errorf("%s: there is no variable %.40q; for the text ${%.40[2]s}, write $${%.40[2]s}", unknown[0].SourceRange(), unknown[0].RootName())
	}
	t := &Template{name: name, root: root}
	var nodes []hclsyntax.Node
	_ = hclsyntax.VisitAll(root, func(n hclsyntax.Node) hcl.Diagnostics {
		nodes = append(nodes, n)
		return nil
	})
	for _, n := range nodes {
		if err := cmp.Or(t.noteCall(n), t.meter.attach(n)); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Range(), err)
		}
	}
	slices.Sort(t.Jobs)
	return t, nil
}

// noteCall validates n if it's a function call. For a call to endpoints(), it also adds the named job to t.Jobs.
func (t *Template) noteCall(n hclsyntax.Node) error {
	call, ok := n.(*hclsyntax.FunctionCallExpr)
	if !ok {
		return nil
	}
	want, known := map[string]int{"endpoints": 1, "masters": 0, "front_doors": 0, "length": 1, "join": 2}[call.Name]
	if !known || len(call.Args) != want || call.ExpandFinal {
		return errors.New(`a template has the functions endpoints("JOB"), masters(), front_doors(), length(LIST) and join(SEPARATOR, LIST)`)
	}
	if call.Name != "endpoints" {
		return nil
	}
	quoted, ok := call.Args[0].(*hclsyntax.TemplateExpr)
	if !ok || !quoted.IsStringLiteral() {
		return errors.New(`endpoints needs the name of a job in quotes, such as "web"`)
	}
	value, _ := quoted.Value(nil)
	if name := value.AsString(); !job.ValidName(name) {
		return fmt.Errorf("%.40q can't be the name of a job", name)
	} else if !slices.Contains(t.Jobs, name) {
		t.Jobs = append(t.Jobs, name)
	}
	if len(t.Jobs) > maxTemplateJobs {
		return fmt.Errorf("a template can read at most %d jobs", maxTemplateJobs)
	}
	return nil
}

// CheckTemplates checks that a job's templates parse. For error messages, the sources argument maps template content to file names.
func CheckTemplates(s *job.Spec, sources map[string]string) error {
	var work joining // limits the parser's work; ParseTemplate skips this check, because stored jobs that exceed the limit must keep running
	for _, f := range s.Task.Templates() {
		name := fmt.Sprintf("%.200s", cmp.Or(sources[f.Content], f.Path))
		tokens, _ := hclsyntax.LexTemplate([]byte(f.Content), name, hcl.InitialPos) // the parser reports the same errors
		err := work.add(tokens)
		if err == nil {
			_, err = ParseTemplate(name, f.Content)
		}
		if err != nil {
			return fmt.Errorf("%w %q: template %.1000s", job.ErrInvalid, s.Name, err.Error())
		}
	}
	return nil
}

// Render evaluates the template. It calls the endpoints function once for each job in t.Jobs.
func (t *Template) Render(endpoints func(job string) []Endpoint) (text string, err error) {
	defer func() {
		if problem := recover(); problem != nil { // HCL can't be canceled, so t.meter panics to stop a template that takes too many steps
			err = fmt.Errorf("%s: %v", t.name, problem)
		}
	}()
	t.meter.left = maxSteps
	lists := map[string]cty.Value{}
	for _, name := range t.Jobs {
		lists[name] = t.listOf(endpoints(name))
	}
	functions := maps.Clone(templateFunctions)
	functions["endpoints"] = newFunction(func(args []cty.Value) (cty.Value, error) { return lists[args[0].AsString()], nil }, "job")
	functions["masters"] = newFunction(t.masters)
	functions["front_doors"] = newFunction(func([]cty.Value) (cty.Value, error) { return tupleOf(t.FrontDoors), nil })
	value, problems := t.root.Value(&hcl.EvalContext{Functions: functions})
	if problems.HasErrors() {
		return "", problems[0]
	}
	if text, err = textOf(value); err == nil && strings.ContainsRune(text, 0) {
		err = errors.New("the text has a zero byte")
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", t.name, err)
	}
	return text, nil
}

func (t *Template) masters([]cty.Value) (cty.Value, error) {
	addresses := t.Masters()
	if len(addresses) == 0 {
		return cty.NilVal, errors.New("the scheduler is still asking for the masters' addresses")
	}
	return tupleOf(addresses), nil
}

func tupleOf(texts []string) cty.Value {
	var all []cty.Value
	for _, text := range texts {
		all = append(all, cty.StringVal(text))
	}
	return cty.TupleVal(all)
}

// listOf converts endpoints to a tuple. It avoids a cty list, which would spend time comparing the types of its items.
func (t *Template) listOf(endpoints []Endpoint) cty.Value {
	all := make([]cty.Value, len(endpoints))
	for n, e := range endpoints {
		t.meter.spend(1 + len(e.Ports))
		first, ports := cty.NullVal(cty.Number), map[string]cty.Value{}
		for _, p := range slices.Backward(e.Ports) {
			first = cty.NumberIntVal(int64(p.Number))
			ports[p.Name] = first
		}
		all[n] = cty.ObjectVal(map[string]cty.Value{
			"instance": cty.StringVal(e.Instance), "index": cty.NumberIntVal(int64(e.Index)), "address": cty.StringVal(e.Address),
			"port": first, "ports": cty.ObjectVal(ports),
		})
	}
	return cty.TupleVal(all)
}

var (
	errNotList        = errors.New("it needs a list")
	templateFunctions = map[string]function.Function{"length": newFunction(length, "list"), "join": newFunction(join, "separator", "list")}
)

// newFunction returns an HCL function with untyped parameters. A list parameter would make HCL convert tuples, which takes quadratic time.
func newFunction(call func([]cty.Value) (cty.Value, error), names ...string) function.Function {
	spec := &function.Spec{Type: function.StaticReturnType(cty.DynamicPseudoType), Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return call(args) }}
	for _, name := range names {
		spec.Params = append(spec.Params, function.Parameter{Name: name, Type: cty.DynamicPseudoType})
	}
	return function.New(spec)
}

func length(args []cty.Value) (cty.Value, error) {
	if !args[0].CanIterateElements() {
		return cty.NilVal, errNotList
	}
	return cty.NumberIntVal(int64(args[0].LengthInt())), nil
}

func join(args []cty.Value) (cty.Value, error) {
	separator, err := textOf(args[0])
	switch {
	case err != nil:
		return cty.NilVal, err
	case !args[1].CanIterateElements():
		return cty.NilVal, errNotList
	case len(separator)*args[1].LengthInt() > job.MaxSize:
		return cty.NilVal, errors.New("the result is too long")
	}
	var parts []string
	for _, item := range args[1].AsValueSlice() {
		text, err := textOf(item)
		if err != nil {
			return cty.NilVal, err
		}
		parts = append(parts, text)
	}
	return cty.StringVal(strings.Join(parts, separator)), nil
}

func textOf(v cty.Value) (string, error) {
	if v.IsNull() || !v.IsKnown() || !v.Type().IsPrimitiveType() {
		return "", errors.New("only a text, a number, true or false can be printed")
	}
	v, err := convert.Convert(v, cty.String)
	return v.AsString(), err
}
