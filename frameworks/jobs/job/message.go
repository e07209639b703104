package job

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const maxLine = 480

// outOfMemory matches Mesos's message for an out-of-memory kill, including the kernel's counters that follow.
var outOfMemory = regexp.MustCompile(`(?s)Memory limit exceeded: Requested: (\S+) Maximum Used: .*`)

// RaiseMem is the suffix of the message for a task that has reached its memory limit.
const RaiseMem = "raise the task's mem"

// RaiseDisk is the advice in the message for a task that has used too much disk. The disk isolator gives it, too.
const RaiseDisk = "raise the task's disk"

// overDisk matches Mesos's message for a task that has written more than its disk resource.
var overDisk = regexp.MustCompile(`Disk usage \(\w+\) exceeds quota \(\w+\)$`)

// OneLine turns a message into one printable line. It cuts the middle out of a long message, because an error's cause comes last.
func OneLine(message string) string {
	const looked = 2 * maxLine // scan only this many bytes at each end, because a message can be megabytes long
	head := message[:min(len(message), looked)]
	if at := outOfMemory.FindStringSubmatchIndex(head); at != nil {
		message = head[:at[0]] + describeOutOfMemory(head[at[2]:at[3]])
	} else if overDisk.MatchString(head) {
		message = head + "; " + RaiseDisk
	} else if len(message) > 2*looked {
		message = head + gap + message[len(message)-looked:]
	}
	words := strings.FieldsFunc(strings.ToValidUTF8(message, ""), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := strings.Join(words, " ")
	if len(line) <= maxLine {
		return line
	}
	return withoutMiddle(line)
}

func describeOutOfMemory(limit string) string {
	if limit == "unlimited" {
		return "Memory limit exceeded: the task has no limit of its own, and was killed when memory ran out; " + RaiseMem
	}
	return "Memory limit exceeded: killed at the limit of " + limit + "; " + RaiseMem
}

const gap = " ... "

func withoutMiddle(line string) string {
	const half = (maxLine - len(gap)) / 2
	first, last := line[:half], line[len(line)-half:]
	if at := strings.LastIndexByte(first, ' '); at > half/2 {
		first = first[:at]
	}
	if at := strings.IndexByte(last, ' '); at >= 0 && at < half/2 {
		last = last[at+1:]
	}
	return strings.ToValidUTF8(first+gap+last, "")
}

// MaxMessage limits a message's size in bytes, as JSON. It's needed because a job stores the messages of its ended instances and runs.
const MaxMessage = 500

// Shorten returns a message as one short line. The result is a copy, so it doesn't keep the full message in memory.
func Shorten(message string) string { return Beginning(OneLine(message), MaxMessage) }

// Beginning returns a copy of the longest prefix of text that fits in size bytes when it's stored as JSON.
func Beginning(text string, size int) string {
	text = strings.ToValidUTF8(text[:min(len(text), size)], "")
	for at, r := range text {
		switch {
		case r == '"' || r == '\\' || r == '\n':
			size -= len(`\n`)
		case r < ' ' || strings.ContainsRune("<>&\u2028\u2029", r):
			size -= len(`\u0000`)
		default:
			size -= utf8.RuneLen(r)
		}
		if size < 0 {
			return strings.Clone(text[:at])
		}
	}
	return strings.Clone(text)
}

// JoinNotes joins the parts of a Receipt.Note, and leaves out the empty ones.
func JoinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(notes), func(note string) bool { return note == "" }), "; ")
}
