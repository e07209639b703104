//go:build linux

package oci

import (
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// namesOf returns an image's name as the task wrote it. If the agent has a default registry, it adds the full name that the agent pulls.
func namesOf(image *isolator.Image) []string {
	names := []string{image.Name}
	if r, err := name.ParseReference(image.Name, name.WithDefaultRegistry(image.DefaultRegistry)); err == nil && image.DefaultRegistry != "" {
		return append(names, r.Name())
	}
	return names
}

// matches reports whether a pattern matches the name of an image as it's written, or in full.
func matches(pattern, image string) bool {
	return matchesAny(pattern, image) || matchesAny(withPlainHost(pattern), fullName(image))
}

// mayMatch reports whether a pattern matches another name that the image may have: a short one, or any tag in place of a digest.
func mayMatch(pattern, image, defaultRegistry string) bool {
	full, _, byDigest := strings.Cut(fullName(image), "@")
	if colon := strings.LastIndexByte(pattern, ':'); byDigest && colon > strings.LastIndexByte(pattern, '/') {
		pattern = pattern[:colon]
	}
	return slices.ContainsFunc([]string{full, strings.TrimSuffix(full, ":latest")}, func(long string) bool {
		return matchesAny(withPlainHost(pattern), long, strings.TrimPrefix(long, "docker.io/"), strings.TrimPrefix(long, "docker.io/library/"),
			strings.TrimPrefix(long, withPlainHost(defaultRegistry+"/")))
	})
}

func matchesAny(pattern string, names ...string) bool {
	parts := strings.Split(pattern, "*")
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return slices.ContainsFunc(names, regexp.MustCompile("^(?s:"+strings.Join(parts, ".*")+")$").MatchString)
}

// fullName returns a name such as docker.io/library/redis:latest.
func fullName(image string) string {
	if r, err := name.ParseReference(image); err == nil {
		return withPlainHost(r.Name())
	}
	return image
}

// withPlainHost returns a name or a pattern with its registry in lower case, and without a final dot or the default port.
func withPlainHost(image string) string {
	host, path, ok := strings.Cut(image, "/")
	if !ok {
		return image
	}
	port := ""
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host, port = host[:colon], strings.TrimLeft(host[colon+1:], "0")
	}
	if host = strings.TrimSuffix(strings.ToLower(host), "."); host == name.DefaultRegistry || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	if port != "" && port != "443" {
		host += ":" + port
	}
	return host + "/" + path
}
