package main

import (
	"regexp"
	"strings"

	"google.golang.org/protobuf/compiler/protogen"
)

// initialisms are words that Go names spell in their own way.
var initialisms = map[string]string{
	"ca": "CA", "cpus": "CPUs", "gid": "GID", "gids": "GIDs", "gpus": "GPUs", "id": "ID", "ids": "IDs", "io": "IO", "ip": "IP", "ipc": "IPC",
	"pid": "PID", "rootfs": "RootFS", "rss": "RSS", "tcp": "TCP", "uid": "UID", "url": "URL",
}

// goName returns the Go name of a field.
func goName(field string) string {
	var out strings.Builder
	for word := range strings.SplitSeq(field, "_") {
		if special, ok := initialisms[word]; ok {
			out.WriteString(special)
		} else if word != "" {
			out.WriteString(strings.ToUpper(word[:1]) + word[1:])
		}
	}
	return out.String()
}

var quoted = regexp.MustCompile("`[^`\n]+`")

// comment prints a comment of the .proto file, with Go's names for what is in backquotes.
func (c *contract) comment(text protogen.Comments) {
	for line := range strings.Lines(string(text)) {
		c.types.P("//", strings.TrimRight(quoted.ReplaceAllStringFunc(line, c.translate), "\n"))
	}
}

func (c *contract) translate(quoted string) string {
	name := strings.Trim(quoted, "`")
	for _, s := range c.Services {
		if s.GoName == name {
			return "[" + strings.TrimSuffix(name, "Service") + "]"
		}
	}
	for _, m := range c.Messages {
		if m.GoIdent.GoName == name {
			return name
		}
		for _, f := range m.Fields {
			if string(f.Desc.Name()) == name {
				return goName(name)
			}
		}
	}
	if strings.ToUpper(name) == name { // a gRPC code
		return "sdk." + goName(strings.ToLower(name))
	}
	return quoted
}
