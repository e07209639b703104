package jobfile

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// JobNames returns the names of the file's jobs, in the order of Jobs.
func (f *File) JobNames() (names []string) {
	for _, b := range f.blocks("job") {
		names = append(names, b.Labels[0])
	}
	return names
}

func (f *File) blocks(kind string) []*hclsyntax.Block {
	all := slices.Clone(f.body.(*hclsyntax.Body).Blocks) //nolint:forcetypeassert // parse only returns bodies of this type
	return slices.DeleteFunc(all, func(b *hclsyntax.Block) bool { return b.Type != kind || kind == "job" && len(b.Labels) != 1 })
}

// Infer is the reverse of Jobs: it finds the values that the variables had when stored jobs were made from the file. The jobs are
// in the order of JobNames, with nil for a missing one. A variable that left no trace gets no value. If it should have left one, as
// when the file has changed too much since, it's also in unknown.
func (f *File) Infer(stored []*job.Spec) (values map[string]string, unknown []string) {
	in := &inference{values: map[string]string{}, explained: map[string]bool{}, locals: map[string]hclsyntax.Expression{}}
	for _, b := range f.blocks("locals") {
		for name, a := range b.Body.Attributes {
			in.locals[name] = a.Expr
		}
	}
	for n, b := range f.blocks("job") {
		if stored[n] != nil {
			spec := *stored[n]
			undoScheduler(&spec)
			in.matchBody(b.Body, reflect.ValueOf(spec))
		}
	}
	for _, v := range f.Variables {
		if !in.explained[v.Name] {
			unknown = append(unknown, v.Name)
		}
	}
	return in.values, unknown
}

// inference matches a file's expressions with the values in stored jobs.
type inference struct {
	locals map[string]hclsyntax.Expression
	values map[string]string
	// explained has the variables in the expressions that have matched, also in the branches that weren't taken.
	explained map[string]bool
}

func (in *inference) matchBody(body *hclsyntax.Body, v reflect.Value) {
	for field, value := range v.Fields() {
		f := formOf(field)
		if task, isTask := reflect.TypeAssert[job.Task](v); isTask && f.name == "gpus" {
			value = reflect.ValueOf(cmp.Or(task.GPUFraction, float64(task.GPUs)))
		}
		if a := body.Attributes[f.name]; a != nil {
			in.match(a.Expr, value)
		}
		seen := map[string]int{}
		for _, b := range body.Blocks {
			if label := fmt.Sprint(b.Labels); b.Type == f.name && f.kind == blockForm {
				in.matchBody(b.Body, storedBlock(b, value, seen[label]))
				seen[label]++
			}
		}
	}
}

// storedBlock returns the nth struct in a field that has the labels of b. It returns an empty one for a block that was left out.
func storedBlock(b *hclsyntax.Block, field reflect.Value, n int) reflect.Value {
	if task, isTask := reflect.TypeAssert[job.Task](field); isTask {
		if at := slices.IndexFunc(task.Containers, func(c job.Container) bool { return slices.Contains(b.Labels, c.Name) }); at >= 0 {
			return reflect.ValueOf(task.Containers[at].Task)
		}
		return field
	}
	alike := slices.DeleteFunc(structsIn(field), func(item reflect.Value) bool {
		for f, value := range item.Fields() {
			if formOf(f).kind == labelForm && !slices.Contains(b.Labels, value.String()) {
				return true
			}
		}
		return false
	})
	if n < len(alike) {
		return alike[n]
	}
	return reflect.Zero(field.Type().Elem())
}

func (in *inference) match(expr hclsyntax.Expression, v reflect.Value) {
	if local := in.locals[referenceTo("local", expr)]; local != nil {
		expr = local
	}
	switch e := expr.(type) {
	case *hclsyntax.ObjectConsExpr:
		for _, item := range e.Items {
			if key, ok := constantText(item.KeyExpr); ok && v.Kind() == reflect.Map {
				in.matchText(item.ValueExpr, v.MapIndex(reflect.ValueOf(key)))
			}
		}
	case *hclsyntax.TupleConsExpr:
		for n := 0; v.Kind() == reflect.Slice && n < min(len(e.Exprs), v.Len()); n++ {
			in.matchText(e.Exprs[n], v.Index(n))
		}
	default:
		in.matchText(expr, v)
	}
}

func (in *inference) matchText(expr hclsyntax.Expression, v reflect.Value) {
	var text string
	switch v = reflect.Indirect(v); {
	case v.CanFloat():
		text = strconv.FormatFloat(v.Float(), 'f', -1, 64)
	case v.CanInt(), v.Kind() == reflect.String, v.Kind() == reflect.Bool:
		text = fmt.Sprint(v)
	default:
		return
	}
	p := &pattern{locals: in.locals}
	p.add(expr)
	compiled, err := regexp.Compile("(?s)^" + string(p.source) + "$")
	if err != nil || len(p.source) > maxPattern {
		return
	}
	found := compiled.FindStringSubmatchIndex(text)
	for n := 0; found != nil && n < len(p.groups); n++ {
		g, from, to := p.groups[n], found[2*n+2], found[2*n+3]
		in.explained[g.variable] = true
		if from >= 0 && in.values[g.variable] == "" { // an empty value may only mean that its block was left out
			in.values[g.variable] = g.implied + text[from:to]
		}
	}
}
