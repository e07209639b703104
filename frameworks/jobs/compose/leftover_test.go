package compose

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

// unchanging lists the Compose keys that should have no effect on the translated jobs or on the notes for the user.
// Each value explains why.
var unchanging = map[string]string{
	"name": "it's the key of the service", "profiles": "compose-go applies it", "extends": "compose-go applies it",
	"env_file": "compose-go applies it", "label_file": "compose-go applies it", "init": "every container has one",
	"links": "compose-go adds it to depends_on, and refuses unknown services",

	"healthcheck.start_period": "no check kills a service, so only a long one matters",
}

// TestNoKeyIsDroppedSilently sets each field of a service in turn, including those that a later compose-go adds.
func TestNoKeyIsDroppedSilently(t *testing.T) {
	t.Parallel()
	translate := func(s types.ServiceConfig) (*Project, []Note) {
		s.Name = "web"
		m := &model{Project: &types.Project{Name: "shop", Services: types.Services{"web": s}}, written: types.Services{"web": s}}
		r := &report{sources: &sources{merged: []*source{{name: "compose.yaml"}}}}
		return newTranslator(m, Options{}, r).translate(), r.notes
	}
	plain := func() (s types.ServiceConfig) { s.Image = "nginx"; return s }
	wantProject, wantNotes := translate(plain())
	all := leaves(reflect.TypeFor[types.ServiceConfig](), leaf{})
	if len(all) < 100 {
		t.Fatalf("found only %d keys", len(all))
	}
	for _, l := range all {
		s := plain()
		v := reflect.ValueOf(&s).Elem()
		for _, n := range l.index {
			v = allocate(v).Field(n)
		}
		fill(v)
		project, notes := translate(s)
		if reflect.DeepEqual(project, wantProject) && slices.Equal(notes, wantNotes) && unchanging[l.key.String()] == "" {
			t.Errorf("%s changes nothing, and gets no warning", l.key)
		}
	}
}

type leaf struct {
	key   key
	index []int
}

func leaves(of reflect.Type, at leaf) (all []leaf) {
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct || unchanging[at.key.String()] != "" {
		return []leaf{at}
	}
	for n := range of.NumField() {
		name, _, _ := strings.Cut(of.Field(n).Tag.Get("yaml"), ",")
		if name != "-" && name != "#extensions" && of.Field(n).IsExported() {
			all = append(all, leaves(of.Field(n).Type, leaf{at.key.with(name), append(slices.Clone(at.index), n)})...)
		}
	}
	return all
}

func allocate(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Pointer {
		return v
	}
	v.Set(reflect.New(v.Type().Elem()))
	return v.Elem()
}

func fill(v reflect.Value) {
	switch v = allocate(v); {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt(7)
	case v.CanUint():
		v.SetUint(7)
	case v.CanFloat():
		v.SetFloat(7)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case v.Kind() == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), value)
	case v.Kind() == reflect.Struct:
		for n := range v.NumField() {
			fill(v.Field(n))
		}
	}
}
