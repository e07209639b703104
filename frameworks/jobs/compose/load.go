package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
)

// model is a project that compose-go has loaded.
type model struct {
	*types.Project
	// written holds the same services, but with their paths unresolved, as written in the files.
	written types.Services
	// ownName is the project's name without Options.Name.
	ownName string
	// nameInFiles is the project's name without Options.Name and COMPOSE_PROJECT_NAME.
	nameInFiles string
}

// load uses compose-go to interpolate, merge and validate the files.
func load(ctx context.Context, options Options, r *report) (*model, error) {
	defer captureWarnings(r)()
	details, err := configDetails(options, r)
	if err != nil {
		return nil, err
	}
	profiles := options.Profiles
	if len(profiles) == 0 {
		profiles = strings.Fields(strings.ReplaceAll(details.Environment[consts.ComposeProfiles], ",", " "))
	}
	name := cmp.Or(options.Name, details.Environment[consts.ComposeProjectName])
	nameInFiles := loader.NormalizeProjectName(cmp.Or(r.writtenName(details), filepath.Base(details.WorkingDir)))
	ownName := cmp.Or(loader.NormalizeProjectName(details.Environment[consts.ComposeProjectName]), nameInFiles)
	named := func(o *loader.Options) {
		o.Profiles = profiles
		o.SetProjectName(cmp.Or(name, loader.NormalizeProjectName(filepath.Base(details.WorkingDir)), "default"), name != "")
	}
	resolved, err := loader.LoadWithContext(ctx, details, named)
	if err != nil {
		return nil, r.explain(err)
	}
	written, err := loader.LoadWithContext(ctx, details, named, func(o *loader.Options) {
		o.ResolvePaths, o.SkipResolveEnvironment, o.SkipResolveLabels = false, true, true
		o.SkipValidation, o.SkipConsistencyCheck = true, true // the first load has done both
	})
	if err != nil {
		return nil, r.explain(err)
	}
	return &model{Project: resolved, written: written.Services, ownName: ownName, nameInFiles: nameInFiles}, nil
}

// writtenName returns the files' key `name` with its variables filled in, or "" if they have none.
func (all *sources) writtenName(details types.ConfigDetails) string {
	var top struct{ Name string }
	for _, s := range all.merged {
		for _, document := range s.documents {
			_ = document.Decode(&top) // compose-go reports invalid files
		}
	}
	name, err := template.SubstituteWithOptions(top.Name, details.LookupEnv, template.WithoutLogging)
	if err != nil { // compose-go reports that, too
		return ""
	}
	return name
}

func configDetails(options Options, r *report) (details types.ConfigDetails, _ error) {
	var names []string
	for _, s := range r.merged {
		name, err := filepath.Abs(s.name)
		if err != nil {
			return details, err
		}
		names = append(names, name)
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: name, Content: s.content})
		if s.firstTab != 0 {
			r.add(Warning, position{file: s.name, line: s.firstTab}, "YAML doesn't allow indenting with tabs; each was read as two spaces")
		}
	}
	o, err := cli.NewProjectOptions(names, cli.WithEnv(options.Env), cli.WithEnvFiles(options.EnvFiles...), cli.WithDotEnv)
	if err != nil {
		return details, err
	}
	details.WorkingDir, details.Environment = filepath.Dir(names[0]), o.Environment
	return details, nil
}

var (
	keyInError     = regexp.MustCompile(`\b(?:services|volumes|networks|secrets|configs)\.[\w.-]*\w`)
	serviceInError = regexp.MustCompile(`service "([^"]+)"`)
	unknownInError = regexp.MustCompile(`additional properties '([^']+)'`)
)

// explain adds a line number and advice to a compose-go error. To find the line, it has to parse the key out of the error's text.
func (r *report) explain(err error) error {
	if required, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		return r.findVariable(required.Variable).wrap(fmt.Errorf("%w; set it in the environment or in .env", err))
	}
	var k key
	if found := keyInError.FindString(err.Error()); found != "" {
		k = strings.Split(found, ".")
	} else if found := serviceInError.FindStringSubmatch(err.Error()); found != nil {
		k = key{"services", found[1]}
	}
	if found := unknownInError.FindStringSubmatch(err.Error()); found != nil {
		k = k.with(found[1])
	}
	if len(k) > 0 && strings.HasSuffix(err.Error(), " false schema") {
		err = fmt.Errorf("Compose has no key %q here; check its spelling and its indentation", k[len(k)-1])
	}
	if len(k) == 1 && !r.has(key{"services"}) {
		err = fmt.Errorf(`%w; a Compose file has its services below the key "services"`, err)
	}
	// An empty image, port or path is usually caused by an unset variable. The notes so far name those variables, so include them.
	all := []error{r.find(k).wrap(err)}
	for _, n := range r.notes {
		all = append(all, errors.New(n.String()))
	}
	return errors.Join(all...)
}

// logMutex protects logrus's global logger, which is the only place where compose-go reports its warnings.
var logMutex sync.Mutex

// captureWarnings turns compose-go's warnings into notes until stop is called.
func captureWarnings(r *report) (stop func()) {
	logMutex.Lock()
	logger := logrus.StandardLogger()
	output, hooks := logger.Out, logger.ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {warningHook{r}}})
	logger.SetOutput(io.Discard)
	return func() {
		logger.SetOutput(output)
		logger.ReplaceHooks(hooks)
		logMutex.Unlock()
	}
}

type warningHook struct{ *report }

var unsetVariable = regexp.MustCompile(`^The "([^"]+)" variable is not set`)

// Levels implements logrus.Hook. The hook handles only warnings.
func (warningHook) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

// Fire implements logrus.Hook. It turns a warning into a note.
func (h warningHook) Fire(e *logrus.Entry) error {
	switch found := unsetVariable.FindStringSubmatch(e.Message); {
	case found != nil:
		const format = "the variable %s isn't set, so it's empty; set it in the environment or in .env"
		h.addAt(h.findVariable(found[1]), Note{Kind: Warning, Text: fmt.Sprintf(format, found[1]), topic: format, subject: found[1]})
	case strings.Contains(e.Message, "`version` is obsolete"): // skip it, because checkTopLevel adds its own warning
	default:
		h.add(Warning, h.find(slices.DeleteFunc(strings.Split(keyInError.FindString(e.Message), "."), isEmpty)), e.Message)
	}
	return nil
}

func isEmpty(s string) bool { return s == "" }
