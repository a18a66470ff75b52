package config

// LoadFrom is LoadFiles for files that are not on the disk, such as those in a backup. The first one
// is the main file.
func LoadFrom(read func(name string) ([]byte, error), files []string) (*Cluster, error) {
	return loadFiles(read, files)
}
