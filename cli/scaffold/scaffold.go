// Package scaffold creates a new plugin: a small Go module that compiles and passes the conformance tests. Its files
// come from templates/.
//
// It must not import other packages of the host, and only host/cmd/mezzod may import it.
package scaffold

import (
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/module"
)

// Options describe the plugin to create.
type Options struct {
	// Kind is one of Kinds.
	Kind string
	// Name is the plugin's name; its program is KIND-NAME.
	Name string
	// Dir is the folder to create, or an existing empty one. The default is KIND-NAME.
	Dir string
	// Module is the path of the Go module. The default is example.com/KIND-NAME.
	Module string
	// SDK is a folder with the SDK's source. If it is empty, the plugin uses the released SDK with Version.
	SDK string
	// Version is the SDK's version.
	Version string
}

// Plugin describes a plugin that was created.
type Plugin struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Program is KIND-NAME, the name that daemons look for in plugin_dir.
	Program string `json:"program"`
	// Dir is the folder as in the options, and Files are the files in it.
	Dir    string   `json:"dir"`
	Files  []string `json:"files"`
	Module string   `json:"module"`
	// Local is whether the plugin uses the SDK of a checkout, so that it builds without downloads.
	Local bool `json:"local_sdk"`
}

// example describes the new plugin of a kind.
type example struct {
	// noun is the kind with its article. doc says what the plugin does.
	noun, doc string
	// config is a valid config block as JSON, and hcl has its lines in local.hcl. bad is one that New rejects although it
	// fits the schema; it may be empty.
	config, hcl, bad string
	// try has the commands that run a task with the plugin, if any task won't do. NAME stands for the plugin's name.
	try string
}

var examples = map[string]example{
	"allocator": {
		noun: "an allocator", doc: "Offers all free resources, either the fullest or the emptiest agents first.",
		config: `{"first":"emptiest"}`, hcl: `first = "fullest"`,
	},
	"authorizer": {
		noun: "an authorizer", doc: "Allows everything to the principals in a list, and nothing to others.",
		config: `{"principals":["ops"]}`, hcl: `# "" allows requests without authentication, which this cluster doesn't have. Remove it in other clusters.
    principals = ["", "ops"]`,
	},
	"isolator": {
		noun: "an isolator", doc: "Gives every container the same environment variables.",
		config: `{"env":{"SITE":"berlin"}}`, hcl: `env = { SITE = "berlin" }`, bad: `{"env":{"A=B":"x"}}`,
	},
	"logger": {
		noun: "a logger", doc: "Keeps the output of containers in a folder.",
		config: `{}`, hcl: `folder = abspath("data/output")`, bad: `{"folder":"/dev/null/x"}`,
	},
	"hook": {
		noun: "a hook", doc: "Adds the site's name to tasks, containers and status updates.",
		config: `{"site":"berlin"}`, hcl: `site = "berlin"`,
		try: `mezzo run -- 'echo hello from $SITE'`,
	},
	"secret": {
		noun: "a secret", doc: "Gives the secrets in its configuration to the tasks of one role.",
		config: `{"role":"*","secrets":{"greeting":"hello"}}`, hcl: `role    = "*"
    secrets = { greeting = "hello" }`,
		try: `mezzo run --stored-secret GREETING=greeting -- 'echo $GREETING'`,
	},
	"authenticator": {
		noun: "an authenticator", doc: "Accepts the tokens in its configuration.",
		config: `{"tokens":{"ops":"change-me"}}`, hcl: `tokens = { ops = "change-me" }`,
		try: "echo change-me >data/token\nmezzo --token-file data/token run -- 'echo hello'",
	},
	"oversubscription": {
		noun: "an oversubscription", doc: "Lends a fixed share of the agent's CPUs and memory.",
		config: `{"share":0.25}`, hcl: `share = 0.25`, bad: `{"share":2}`,
		try: `mezzo run --revocable -- 'echo hello'`,
	},
	"volume": {
		noun: "a volume", doc: "Keeps each volume in its own folder.",
		config: `{}`, hcl: `root = abspath("data/volumes")`, bad: `{"root":"/dev/null/x"}`,
		try: `mezzo run --volume NAME/data:data -- 'date >data/today; cat data/today'`,
	},
}

// Kinds returns the kinds of plugins that New can create.
func Kinds() []string { return slices.Sorted(maps.Keys(examples)) }

// New creates a plugin. On error, it leaves no files behind.
func New(o Options) (*Plugin, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	program := o.Kind + "-" + o.Name
	p := &Plugin{Kind: o.Kind, Name: o.Name, Program: program, Dir: o.Dir, Module: o.Module, Local: o.SDK != ""}
	files, err := o.modules()
	if err != nil {
		return nil, err
	}
	if err := p.render(files); err != nil {
		return nil, err
	}
	if err := write(o.Dir, files); err != nil {
		return nil, fmt.Errorf("write %s: %w", o.Dir, err)
	}
	p.Files = slices.Sorted(maps.Keys(files))
	return p, nil
}

// complete checks the options and fills in the defaults.
func (o *Options) complete() error {
	if _, ok := examples[o.Kind]; !ok {
		return fmt.Errorf("unknown kind %q; the kinds are %s", o.Kind, strings.Join(Kinds(), ", "))
	}
	if err := checkName(o.Kind, o.Name); err != nil {
		return err
	}
	if o.Dir == "" {
		o.Dir = o.Kind + "-" + o.Name
	}
	o.Dir = filepath.Clean(o.Dir)
	if o.Module == "" {
		o.Module = "example.com/" + o.Kind + "-" + o.Name
	}
	if err := module.CheckImportPath(o.Module); err != nil {
		return fmt.Errorf("--module must be a module path such as example.com/%s-%s: %w", o.Kind, o.Name, err)
	}
	return nil
}

// maxName is the maximum length of a plugin's name in a configuration.
const maxName = 63

func checkName(kind, name string) error {
	if rest, found := strings.CutPrefix(name, kind+"-"); found && rest != "" {
		return fmt.Errorf("the name %q includes the kind, which is added automatically: use %q", name, rest)
	}
	fits := strings.Map(func(r rune) rune {
		switch {
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case strings.ContainsRune("-_. ", r):
			return '-'
		default:
			return -1
		}
	}, name)
	fits = strings.Join(strings.FieldsFunc(fits, func(r rune) bool { return r == '-' }), "-")
	if name == fits && name != "" && len(name) <= maxName {
		return nil
	}
	meant := ""
	if fits != "" && fits != name && len(fits) <= maxName {
		meant = fmt.Sprintf("; did you mean %q?", fits)
	}
	return fmt.Errorf("a plugin's name can have up to %d lower-case letters, digits and single dashes, not %q%s", maxName, name, meant)
}

//go:embed templates
var templates embed.FS

// render adds the files from the templates for all kinds and for this kind.
func (p *Plugin) render(files map[string][]byte) error {
	fill := p.placeholders()
	for _, dir := range []string{"templates/all", "templates/" + p.Kind} {
		found, err := fs.Glob(templates, dir+"/*.tmpl")
		if err != nil {
			return err
		}
		for _, name := range found {
			text, err := templates.ReadFile(name)
			if err != nil {
				return fmt.Errorf("read the template %s: %w", name, err)
			}
			out := strings.TrimSuffix(path.Base(name), ".tmpl")
			if out == "gitignore" { // the template can't have this name, or git would use it here
				out = ".gitignore"
			}
			files[out] = []byte(fill.Replace(string(text)))
		}
	}
	return nil
}

// placeholders returns what fills in the templates. With text/template, the linker would keep all exported methods in mezzod.
func (p *Plugin) placeholders() *strings.Replacer {
	kind := examples[p.Kind]
	when := func(needed bool, text string) string {
		if needed {
			return text
		}
		return ""
	}
	return strings.NewReplacer(
		"{{.Kind}}", p.Kind, "{{.Name}}", p.Name, "{{.Program}}", p.Program,
		"{{.Noun}}", kind.noun, "{{.Doc}}", kind.doc, "{{.Config}}", kind.config, "{{.HCL}}", kind.hcl,
		"{{.Try}}", strings.ReplaceAll(cmp.Or(kind.try, "mezzo run -- 'echo hello'"), "NAME", p.Name),
		"{{.Download}}", when(!p.Local, "go mod tidy                                    # once, to download the SDK\n"),
		"{{.UseRelease}}", when(p.Local, "\n\n`go.mod` uses the SDK in a checkout. To use a released one instead:\n\n"+
			"```sh\ngo mod edit -dropreplace "+sdkModule+"\ngo get "+sdkModule+"@latest\ngo mod tidy\n```"),
		"{{.Authentication}}", when(p.Kind == "authenticator", "\n  authentication \"plugin\" { name = \""+p.Name+"\" }"),
		"{{.Allocator}}", when(p.Kind != "allocator", "\n# Divides the resources among the frameworks.\nplugin \"allocator\" \"drf\" {}\n"),
		"{{.BadConfigs}}", when(kind.bad != "", "\n\t\t// These fit the schema, but New must reject them.\n\t\tBadConfigs: []string{`"+kind.bad+"`},"),
	)
}
