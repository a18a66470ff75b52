package config

import (
	"errors"
	"strconv"
	"strings"
)

// FieldError is one fault of a configuration.
type FieldError struct {
	Path  string // of the field, such as masters[1].address; empty: the whole file
	Value string // as written, or as it would be; empty if there is none
	At    string // file:line where the field or its nearest parent was written; empty if no file has it
	Err   error  // what is wrong with it
}

// Error is "file:line: path: value: what is wrong", without the unknown parts.
func (e *FieldError) Error() string {
	var parts []string
	for _, s := range []string{e.At, e.Path} {
		if s != "" {
			parts = append(parts, s)
		}
	}
	if e.Value != "" {
		parts = append(parts, strconv.Quote(e.Value))
	}
	return strings.Join(append(parts, e.Err.Error()), ": ")
}

// Unwrap returns what is wrong.
func (e *FieldError) Unwrap() error { return e.Err }

// FieldErrors lists the faults that were joined into err, in their order. It omits parts of err
// that are not a *FieldError.
func FieldErrors(err error) []*FieldError {
	switch e := err.(type) { //nolint:errorlint // the tree is walked by hand, to keep every leaf
	case *FieldError:
		return []*FieldError{e}
	case interface{ Unwrap() error }:
		return FieldErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*FieldError
		for _, sub := range e.Unwrap() {
			all = append(all, FieldErrors(sub)...)
		}
		return all
	}
	return nil
}

// joinFields joins the faults into one error; nil if there are none.
func joinFields(faults []*FieldError) error {
	errs := make([]error, len(faults))
	for i, f := range faults {
		errs[i] = f
	}
	return errors.Join(errs...)
}
