// Package display prepares text for people: it shortens long texts and lists, and suggests the name that someone has misspelled.
// It imports no other package of Mezzo.
package display
