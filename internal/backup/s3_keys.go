package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/hactl/hactl/internal/base/secret"
)

// No error in this file quotes a credentials file, or wraps an error of its parser, which does.
// Nothing here asks a cloud's metadata service.

const (
	idName     = "aws_access_key_id"
	secretName = "aws_secret_access_key"

	defaultProfile = "default"
)

var errMalformed = errors.New("is not in the format of ~/.aws/credentials")

// s3Access is what hactl identifies itself with.
type s3Access struct {
	keys  *credentials.Credentials
	proxy *url.Userinfo // nil: the proxy needs no password
}

// readAccess reads the configured credentials file. If there is none, or it does not exist, it uses
// the environment: a new machine only gets that file from the backup.
func readAccess(file string) (s3Access, error) {
	missing := "credentialsFile"
	if file != "" {
		// Scheduled backups have no AWS_PROFILE, and commands in a shell must use the same keys.
		access, err := accessIn(file, defaultProfile, os.Getenv("AWS_PROFILE"))
		if !errors.Is(err, fs.ErrNotExist) {
			return access, err
		}
		missing += " (" + file + " does not exist)"
	}
	env, err := new(credentials.EnvAWS).Retrieve()
	id, secret := strings.TrimSpace(env.AccessKeyID), strings.TrimSpace(env.SecretAccessKey)
	if err == nil && id != "" && secret != "" {
		return s3Access{keys: credentials.NewStaticV4(id, secret, strings.TrimSpace(env.SessionToken))}, nil
	}
	err = fs.ErrNotExist
	if shared := sharedCredentialsFile(); shared != "" {
		var access s3Access
		if access, err = accessIn(shared, cmp.Or(os.Getenv("AWS_PROFILE"), defaultProfile)); err == nil || errors.Is(err, errMalformed) {
			return access, err
		}
	}
	if keys := credentials.NewFileAWSCredentials("", ""); usable(keys) { // this also reads ~/.aws/config
		return s3Access{keys: keys}, nil
	}
	none := "no keys: neither " + missing + ", nor both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	if errors.Is(err, fs.ErrNotExist) {
		return s3Access{}, errors.New(none + ", nor ~/.aws/credentials")
	}
	return s3Access{}, fmt.Errorf("%s; and %w", none, err)
}

// sharedCredentialsFile is the file that Amazon's tools read; empty: there is no home directory.
func sharedCredentialsFile() string {
	if file := os.Getenv("AWS_SHARED_CREDENTIALS_FILE"); file != "" {
		return secret.FileName(file)
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".aws", "credentials")
}

func usable(keys *credentials.Credentials) bool {
	v, err := keys.GetWithContext(nil)
	return err == nil && v.AccessKeyID != "" && v.SecretAccessKey != ""
}

// accessIn reads the first of the profiles that file has.
func accessIn(file string, profiles ...string) (s3Access, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return s3Access{}, fmt.Errorf("read its keys: %w", err)
	}
	parsed, err := parseCredentials(text)
	if err != nil {
		return s3Access{}, fmt.Errorf("%s %w: %w", file, errMalformed, err)
	}
	for _, profile := range profiles {
		if settings := settingsOf(parsed, profile); len(settings) > 0 {
			return accessOf(settings, file, profile)
		}
	}
	return s3Access{}, noKeysIn(file, profiles[0])
}

func noKeysIn(file, profile string) error {
	return fmt.Errorf("%s has no %s and %s under [%s]: it needs both", file, idName, secretName, profile)
}

func parseCredentials(text []byte) (*ini.File, error) {
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) || bytes.HasPrefix(text, []byte{0xfe, 0xff}) || bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("it is in UTF-16: save it as UTF-8")
	}
	clean := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "", "\u200b", "", "\u00a0", " ").Replace(string(text))
	afterKey := false
	for i, line := range strings.Split(clean, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.ContainsAny(line[:1], "#;[") {
			afterKey = false
			continue
		}
		// The rest of a wrapped key may end with base64's padding.
		padded := afterKey && !strings.ContainsAny(strings.TrimRight(line, "="), "=:_ ")
		if padded || !strings.ContainsAny(line, "=:") {
			return nil, fmt.Errorf("line %d is not NAME = VALUE, such as %s = …: was a long line wrapped?", i+1, secretName)
		}
		if strings.ContainsAny(line, "“”„‘’") {
			return nil, fmt.Errorf("line %d has typographic quotes: remove them", i+1)
		}
		afterKey = strings.HasPrefix(strings.ToLower(line), "aws_")
	}
	parsed, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true, SpaceBeforeInlineComment: true, IgnoreContinuation: true}, []byte(clean))
	if err != nil {
		return nil, errors.New("look for an unclosed bracket or quote")
	}
	return parsed, nil
}

// settingsOf returns a profile's settings. Lines above the first heading count as the default
// profile, so that a file of environment variables works, too.
func settingsOf(file *ini.File, profile string) map[string]string {
	headings := []string{profile, "profile " + profile}
	if profile == defaultProfile {
		headings = append(headings, ini.DefaultSection)
	}
	settings := map[string]string{}
	for _, heading := range headings {
		section, err := file.GetSection(heading)
		if profile == "" || err != nil {
			continue
		}
		for _, k := range section.Keys() {
			name := strings.TrimPrefix(k.Name(), "export ")
			settings[name] = cmp.Or(settings[name], k.Value())
		}
	}
	return settings
}

func accessOf(settings map[string]string, file, profile string) (s3Access, error) {
	var access s3Access
	if user := settings["proxy_user"]; user != "" {
		access.proxy = url.UserPassword(user, settings["proxy_password"])
	}
	id, secret := settings[idName], settings[secretName]
	switch {
	case id != "" && secret != "":
		access.keys = credentials.NewStaticV4(id, secret, settings["aws_session_token"])
	case settings["credential_process"] != "" || settings["sso_role_name"] != "":
		access.keys = credentials.NewFileAWSCredentials(file, profile)
		if !usable(access.keys) {
			return access, fmt.Errorf("%s: the credential_process or SSO session under [%s] gives no keys", file, profile)
		}
	default:
		return access, noKeysIn(file, profile)
	}
	return access, nil
}
