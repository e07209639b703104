package jobfile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func (f *File) readEnvFiles(a *hcl.Attribute, scope *hcl.EvalContext) (map[string]string, hcl.Diagnostics) {
	value, problems := a.Expr.Value(scope)
	if problems.HasErrors() || value.IsNull() {
		return nil, problems
	}
	if value.Type() == cty.String {
		value = cty.ListVal([]cty.Value{value})
	}
	var paths []string
	if problems := gohcl.DecodeExpression(hcl.StaticExpr(value, a.Expr.Range()), nil, &paths); problems.HasErrors() {
		return nil, problems
	}
	env := map[string]string{}
	for _, path := range paths {
		if err := f.readEnvFile(path, env); err != nil {
			return nil, hcl.Diagnostics{problemAt(a.Range, "Invalid env_file", fmt.Errorf("read %s: %w", path, err))}
		}
	}
	return env, nil
}

// readEnvFile adds a file's variables to env. As in Docker Compose, values can refer to earlier variables and to the process's environment.
func (f *File) readEnvFile(path string, env map[string]string) error {
	if f.dir == "" {
		return errors.New("packages can't read your files")
	}
	r, err := os.OpenInRoot(f.dir, path)
	if err != nil {
		return err
	}
	defer r.Close()
	data, err := ReadAtMost(textfile.NewReader(r), job.MaxSize)
	if err != nil {
		return err
	}
	if !utf8.Valid(data) {
		return errors.New("it isn't UTF-8 text; save it with that encoding")
	}
	found, err := dotenv.UnmarshalBytesWithLookup(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")), func(name string) (string, bool) {
		if value, set := env[name]; set {
			return value, true
		}
		return os.LookupEnv(name)
	})
	maps.Copy(env, found)
	return err
}
