//go:build linux

package archive

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func digest(t *testing.T, folder string) string {
	t.Helper()
	text, err := Digest(t.Context(), open(t, folder))
	must(t, err)
	return text
}

const setTimes = "find . -exec touch -h -d @1700000000.123456789 {} +"

// fixedSample returns a sample that is the same on every machine.
func fixedSample(t *testing.T) string {
	top := sample(t)
	shell(t, top, "chmod 640 hard pipe 0*; chmod 660 holes; truncate -s 1T holes; "+setTimes, nil)
	return top
}

// Backups store digests, so this one must never change.
func TestDigestIsPinned(t *testing.T) {
	t.Parallel()
	const want = "v1;files=9;bytes=1099511627791;highest-id=3000000;" +
		"names=8f0b62899b4890c1523c36549cb92675;contents=290284c80bc18a5a7e09f9fa2895348d;" +
		"links=51c6140f3296e5e5a16db7c86ced9dcd;owners=f04f0fca23cee1e03baae87050097280;modes=e45c2bcecbe03f44ed878d4e3d9bb772;" +
		"times=77d175771882367691ad15df659199a5;attributes=7487a3d37e69cc2e891b7915ef96fa90"
	if got := digest(t, fixedSample(t)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDigestNamesWhatDiffers(t *testing.T) {
	t.Parallel()
	original := strings.Split(digest(t, fixedSample(t)), ";")
	differing := func(top string) (names []string) {
		for _, part := range strings.Split(digest(t, top), ";") {
			if name, _, _ := strings.Cut(part, "="); !slices.Contains(original, part) {
				names = append(names, name)
			}
		}
		return names
	}
	for change, want := range map[string][]string{
		"dd if=/dev/zero of=holes bs=1000 seek=7 count=99 conv=notrunc; " + setTimes: nil,
		"printf x | dd of=holes bs=1 seek=900G conv=notrunc; " + setTimes:            {"contents"},
		"truncate -s +1 holes; " + setTimes:                                          {"bytes", "contents"},
		"mv pipe pipf; " + setTimes:                                                  {"names"},
		"ln -sfn other soft; chown -h 70:3000000 soft; " + setTimes:                  {"links"},
		"chgrp 5 .":           {"owners"},
		"chmod g-s shared":    {"modes"},
		"touch -h -d @1 soft": {"times"},
	} {
		top := fixedSample(t)
		shell(t, top, change, nil)
		if got := differing(top); !slices.Equal(got, want) {
			t.Errorf("%s changes %v, want %v", change, got, want)
		}
	}
	top := fixedSample(t)
	must(t, unix.Removexattr(top+"/shared", defaultACL))
	if got := differing(top); !slices.Equal(got, []string{"attributes"}) {
		t.Errorf("removing an ACL changes %v", got)
	}
}
