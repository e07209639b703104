package jobfile

import (
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/gocty"

	"github.com/mezzo-cluster/mezzo/sdk/python"
)

// pythonModules returns the HCL function python_modules. It's allowed in job packages, because it reads none of the user's files.
func pythonModules() function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Name: "module", Type: cty.String},
		Type:     function.StaticReturnType(cty.Map(cty.String)),
		Impl: func(args []cty.Value, result cty.Type) (cty.Value, error) {
			var names []string
			for _, arg := range args {
				names = append(names, arg.AsString())
			}
			files, err := python.Modules(names...)
			if err != nil {
				return cty.NilVal, err
			}
			return gocty.ToCtyValue(files, result)
		},
	})
}
