package wire

// KeyRange is the keys from From up to, but not including, To. If To is "", the range has no end.
type KeyRange struct{ From, To string }

// Overlaps reports whether the ranges have a key in common.
func (r KeyRange) Overlaps(o KeyRange) bool {
	endsAfter := func(a KeyRange, key string) bool { return a.To == "" || key < a.To }
	return endsAfter(o, r.From) && endsAfter(r, o.From)
}

// Contains reports whether all keys of o are in r, which must have an end.
func (r KeyRange) Contains(o KeyRange) bool { return r.From <= o.From && o.To != "" && o.To <= r.To }

// Below returns the keys that begin with dir and a slash.
func Below(dir string) KeyRange { return KeyRange{dir + "/", dir + "0"} } // "0" follows "/"

// OneKey returns the range that has only key.
func OneKey(key []byte) KeyRange { return KeyRange{string(key), string(key) + "\x00"} }
