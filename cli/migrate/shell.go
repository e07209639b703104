package migrate

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

var errCommand = errors.New("this needs a shell, and no commands are run here; write NAME=VALUE with the result")

// readVariables reads the assignments in a shell script.
func (m *Migration) readVariables(path string, variables map[string]flag) {
	text, err := m.readFile(path)
	if errors.Is(err, fs.ErrNotExist) || m.failed("", path, err) {
		return
	}
	script, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if m.failed("", path, err) {
		return
	}
	shell := &expand.Config{
		Env: expand.FuncEnviron(func(name string) string { return variables[name].value }), NoUnset: true, CmdSubst: m.cat,
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return "", errCommand },
	}
	for _, statement := range script.Stmts {
		from := fmt.Sprintf("%s:%d", path, statement.Pos().Line())
		all, err := assignments(statement.Cmd)
		m.failed("", from, err)
		for _, a := range all {
			if a.Naked {
				continue
			}
			value, err := expand.Literal(shell, a.Value)
			if a.Append {
				value = variables[a.Name.Value].value + value
			}
			if !m.failed(a.Name.Value, from, err) {
				variables[a.Name.Value] = flag{value, from}
			}
		}
	}
}

func assignments(command syntax.Command) ([]*syntax.Assign, error) {
	switch c := command.(type) {
	case *syntax.DeclClause: // such as export
		return c.Args, nil
	case *syntax.CallExpr:
		if len(c.Args) == 0 {
			return c.Assigns, nil
		}
	}
	return nil, errCommand
}

// cat stands in for the one command that Mesos's packages use: `cat /etc/mesos/zk`.
func (m *Migration) cat(w io.Writer, s *syntax.CmdSubst) error {
	if len(s.Stmts) != 1 {
		return errCommand
	}
	call, ok := s.Stmts[0].Cmd.(*syntax.CallExpr)
	if !ok || len(call.Args) != 2 || call.Args[0].Lit() != "cat" || call.Args[1].Lit() == "" {
		return errCommand
	}
	text, err := m.readFile(call.Args[1].Lit())
	fmt.Fprint(w, text)
	return err
}
