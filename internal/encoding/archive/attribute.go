//go:build linux

package archive

import (
	"archive/tar"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// attributeRecord is the key prefix of the PAX records that hold extended attributes.
	attributeRecord = "SCHILY.xattr."

	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
)

// A PAX key can't contain an equals sign, so these replacers escape it the way GNU tar does.
var (
	escapeKey   = strings.NewReplacer("%", "%25", "=", "%3D")
	unescapeKey = strings.NewReplacer("%25", "%", "%3D", "=")
)

// isKept reports whether an extended attribute is part of a volume's data. Others, like trusted.* and SELinux labels,
// belong to the machine.
func isKept(name string) bool {
	return strings.HasPrefix(name, "user.") || name == accessACL || name == defaultACL || name == "security.capability"
}

// readAttributes returns a file's extended attributes as PAX records.
func readAttributes(path string, buffer []byte) (map[string]string, error) {
	records := map[string]string{}
	n, err := unix.Listxattr(path, buffer)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return records, nil
	} else if err != nil {
		return nil, fmt.Errorf("list its attributes: %w", err)
	}
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		if !isKept(name) {
			continue
		}
		size, err := unix.Getxattr(path, name, buffer)
		if errors.Is(err, unix.ENODATA) {
			continue // a task has just removed it
		} else if err != nil {
			return nil, fmt.Errorf("get the attribute %q: %w", name, err)
		}
		records[attributeRecord+escapeKey.Replace(name)] = string(buffer[:size])
	}
	return records, nil
}

// attributesIn returns the extended attributes in PAX records that are part of a volume's data, by name.
func attributesIn(records map[string]string) map[string]string {
	attributes := map[string]string{}
	for key, value := range records {
		name, found := strings.CutPrefix(key, attributeRecord)
		if name = unescapeKey.Replace(name); found && isKept(name) {
			attributes[name] = value
		}
	}
	return attributes
}

// writeAttributes sets a file's extended attributes from PAX records.
func writeAttributes(path string, records map[string]string) error {
	for name, value := range attributesIn(records) {
		if err := unix.Setxattr(path, name, []byte(value), 0); err != nil {
			return fmt.Errorf("set the attribute %.80q: %w", name, err)
		}
	}
	return nil
}

// normalizeACLs turns ACLs in text form into extended attributes. Like Linux, it then applies the access ACL to the mode,
// and drops that ACL if the mode says it all.
func normalizeACLs(h *tar.Header) error {
	for name, key := range map[string]string{accessACL: "SCHILY.acl.access", defaultACL: "SCHILY.acl.default"} {
		if h.PAXRecords[key] == "" || h.PAXRecords[attributeRecord+name] != "" {
			continue
		}
		acl, err := encodeACL(h.PAXRecords[key])
		if err != nil {
			return fmt.Errorf("read its ACL: %w", err)
		}
		h.PAXRecords[attributeRecord+name] = string(acl)
	}
	const versionSize, entrySize = 4, 8
	acl := []byte(h.PAXRecords[attributeRecord+accessACL])
	entries := make([]aclEntry, max(len(acl)-versionSize, 0)/entrySize)
	if _, err := binary.Decode(acl[min(versionSize, len(acl)):], binary.LittleEndian, entries); err != nil || len(entries) == 0 {
		return err
	}
	// The mask comes after the group, so its rights win.
	shifts := map[uint16]int{aclTags["user"]: 6, aclTags["group"]: 3, aclTags["mask"]: 3, aclTags["other"]: 0}
	for _, e := range entries {
		if shift, inMode := shifts[e.Tag]; inMode {
			h.Mode = h.Mode&^(7<<shift) | int64(e.Rights&7)<<shift
		}
	}
	if len(entries) == 3 {
		delete(h.PAXRecords, attributeRecord+accessACL)
	}
	return nil
}

// aclEntry is an entry of an ACL as Linux stores it.
type aclEntry struct {
	Tag, Rights uint16
	ID          uint32
}

// aclTags holds Linux's tag values for ACL entries without an ID. An entry that names a user or group uses twice the value.
var aclTags = map[string]uint16{"user": 0x01, "group": 0x04, "mask": 0x10, "other": 0x20}

// encodeACL converts an ACL from text, as written by GNU tar and bsdtar, to the binary form that's stored in an extended attribute.
func encodeACL(text string) ([]byte, error) {
	var entries []aclEntry
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		entry, err := parseACLEntry(line)
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b aclEntry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	const version = 2
	return binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, entries)
}

// parseACLEntry parses an entry of the form TAG:WHO:RIGHTS. If WHO is a name, bsdtar appends the numeric ID as a fourth field.
func parseACLEntry(line string) (entry aclEntry, _ error) {
	fields := strings.Split(line, ":")
	if entry.Tag = aclTags[fields[0]]; entry.Tag == 0 || len(fields) < 3 || len(fields[2]) < 3 {
		return entry, fmt.Errorf("invalid entry %.80q", line)
	}
	for i, right := range []byte("rwx") {
		if fields[2][i] == right {
			entry.Rights |= 4 >> i
		}
	}
	who := fields[1]
	if who == "" {
		entry.ID = math.MaxUint32
		return entry, nil
	}
	if len(fields) > 3 {
		who = fields[3]
	}
	id, err := strconv.ParseUint(who, 10, 32)
	if err != nil {
		return entry, fmt.Errorf("the entry %.80q has a name instead of an ID; make the archive with tar --xattrs", line)
	}
	entry.Tag, entry.ID = 2*entry.Tag, uint32(id)
	return entry, nil
}
