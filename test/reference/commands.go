package main

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// commands generates a section for each command from its help text. It gets all the help from `mezzo`, which covers the other programs too.
func commands() parts { return parts{"commands": command([]string{"mezzo"}, map[string]bool{})} }

// mezzo returns a mezzo command that runs with an empty environment.
func mezzo(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(binDir, "mezzo"), args...)
	cmd.Env = []string{}
	return cmd
}

var (
	helpHeading    = regexp.MustCompile(`(?m)^(\S.*):\n`)
	helpSubcommand = regexp.MustCompile(`(?m)^  (\S+) +(.*)$`)
	helpFlag       = regexp.MustCompile(`(?m)^  (?:-\w, |    )(--[\w-]+).*(\n {8,}.*)*`)
	indent         = regexp.MustCompile(`(?m)^  `)
)

// command returns the sections of a command and its subcommands. It leaves out the inherited flags that are already listed.
func command(words []string, listed map[string]bool) string {
	name := strings.Join(words, " ")
	out, err := mezzo(append(slices.Clone(words[1:]), "--help")...).Output()
	require(err == nil, "run %s --help: %v", name, err)
	about, rest, _ := strings.Cut(string(out), "Usage:\n")
	rest, _, _ = strings.Cut("Usage:\n"+rest, "\nUse \"")
	text := fmt.Sprintf("\n%s %s\n\n%s", strings.Repeat("#", min(max(len(words), 2), 3)), name, paragraphs(about))
	listed, bodies := maps.Clone(listed), helpHeading.Split(rest, -1)[1:]
	var flags [][]string
	var subcommands []string
	for i, heading := range helpHeading.FindAllStringSubmatch(rest, -1) {
		switch body := strings.TrimRight(bodies[i], "\n"); heading[1] {
		case "Usage", "Examples", "Aliases":
			text += fmt.Sprintf("%s:\n\n%s", heading[1], codeBlock(body))
		case "Flags", "Global Flags":
			flags = append(flags, flagRows(body, listed, heading[1] != "Flags" || len(words) == 1)...)
		default:
			names, list := subcommandList(name, body)
			text, subcommands = text+fmt.Sprintf("%s:\n\n%s\n", heading[1], list), append(subcommands, names...)
		}
	}
	if len(flags) > 0 {
		text += table([]string{"Flag", "Meaning"}, flags)
	}
	text = strings.TrimRight(text, "\n") + "\n"
	for _, sub := range slices.Sorted(slices.Values(subcommands)) {
		text += command(append(slices.Clone(words), sub), listed)
	}
	return text
}

// subcommandList returns the names of a command's subcommands, except for cobra's built-ins, and a Markdown list of all subcommands.
func subcommandList(parent, help string) (names []string, list string) {
	for _, m := range helpSubcommand.FindAllStringSubmatch(help, -1) {
		link := code(m[1])
		if m[1] != "help" && m[1] != "completion" {
			names, link = append(names, m[1]), fmt.Sprintf("[%s](#%s-%s)", link, strings.ReplaceAll(parent, " ", "-"), m[1])
		}
		list += fmt.Sprintf("- %s: %s\n", link, prose(m[2]))
	}
	return names, list
}

// flagRows returns table rows for the flags in part of a help message. It skips shared flags that have already been listed.
func flagRows(help string, listed map[string]bool, shared bool) (rows [][]string) {
	for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
		if m[1] == "--help" || shared && listed[m[1]] {
			continue
		}
		listed[m[1]] = listed[m[1]] || shared
		flag, meaning, _ := strings.Cut(strings.TrimSpace(m[0]), "  ")
		rows = append(rows, []string{code(strings.TrimSuffix(flag, "[=true|false]")), prose(meaning)})
	}
	return rows
}

// paragraphs turns a description into Markdown. Indented paragraphs are code.
func paragraphs(text string) (out string) {
	for p := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if strings.HasPrefix(p, " ") {
			out += codeBlock(p)
		} else {
			out += prose(p) + "\n\n"
		}
	}
	return strings.ReplaceAll(out, "```\n\n```text\n", "\n")
}

func codeBlock(text string) string {
	return "```text\n" + indent.ReplaceAllString(text, "") + "\n```\n\n"
}
