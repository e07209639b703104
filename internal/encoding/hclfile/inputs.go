// Package hclfile implements the HCL features that Mezzo's configurations and job files share: variables, locals,
// quoting, and hints for common mistakes. It imports the HCL libraries, sdk/textfile and internal/encoding/display.
package hclfile

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

const (
	// envPrefix is the prefix of environment variables that set HCL variables: MEZZO_VAR_NAME sets var.NAME.
	envPrefix = "MEZZO_VAR_"
	// envFiles is the environment variable that lists variable files, separated as in PATH.
	envFiles = "MEZZO_VARS_FILE"
	// envFlags is the environment variable that holds the values of --var, encoded like a URL's query.
	envFlags = "MEZZO_VARS_FLAGS"
)

// Inputs holds a user's settings for variables. The Values field overrides Files, and Files overrides the environment.
type Inputs struct {
	// Values holds the values from flags, keyed by variable name.
	Values map[string]string
	// Files lists files with lines of NAME = VALUE. Later files override earlier ones.
	Files []string
	// Environment lets MEZZO_VAR_NAME set the variable NAME.
	Environment bool
}

// Flags is the part of a flag set that AddFlags needs.
type Flags interface {
	Func(name, usage string, set func(string) error)
}

// AddFlags adds --var and --var-file.
func (in *Inputs) AddFlags(flags Flags) {
	flags.Func("var", "set a variable, as `NAME=VALUE` (repeatable; env "+envPrefix+"NAME)", in.Set)
	flags.Func("var-file", "set variables from a `FILE` with lines of NAME = VALUE (repeatable)", func(file string) error {
		in.Files = append(in.Files, file)
		return nil
	})
}

// Set adds a value that is written as NAME=VALUE.
func (in *Inputs) Set(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok {
		return errors.New("want NAME=VALUE")
	}
	if in.Values == nil {
		in.Values = map[string]string{}
	}
	in.Values[name] = value
	return nil
}

// Export stores the inputs in this process's environment, so that [OfProcess] returns them later, for example during a reload.
func (in *Inputs) Export() error {
	if len(in.Values)+len(in.Files) == 0 {
		return nil
	}
	values, files := url.Values{}, OfProcess().Files
	for name, value := range in.Values {
		values.Set(name, value)
	}
	for _, file := range in.Files {
		if strings.ContainsRune(file, os.PathListSeparator) {
			return fmt.Errorf("--var-file %s: the path can't contain %q; repeat the flag for several files", file, os.PathListSeparator)
		}
		files = append(files, file)
	}
	return errors.Join(os.Setenv(envFlags, values.Encode()), os.Setenv(envFiles, strings.Join(files, string(os.PathListSeparator))))
}

// OfProcess returns this process's inputs: values from the environment, and from [Inputs.Export].
func OfProcess() Inputs {
	in := Inputs{Values: map[string]string{}, Files: filepath.SplitList(os.Getenv(envFiles)), Environment: true}
	values, _ := url.ParseQuery(os.Getenv(envFlags)) // Export encoded this value, so it's valid
	for name := range values {
		in.Values[name] = values.Get(name)
	}
	return in
}
