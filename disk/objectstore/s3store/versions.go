package s3store

import (
	"context"
	"slices"

	"github.com/minio/minio-go/v7"
)

// Warning describes a costly property of the bucket that the calls so far have shown, or is empty.
func (s *Store) Warning() string {
	if s.versions != "" || !s.inspector.versioned.Load() {
		return ""
	}
	return "the bucket keeps the versions of deleted objects, so retention frees no space; add versions=delete to " +
		"the URL, or versions=keep if a lifecycle rule expires them"
}

// deleteVersions permanently deletes a key's noncurrent versions and delete markers, if the URL asks for it.
// It never deletes a current object, which another node may just have written.
func (s *Store) deleteVersions(ctx context.Context, key string) error {
	if s.versions != "delete" {
		return nil
	}
	var ids []string // newest first
	options := minio.ListObjectsOptions{Prefix: s.prefix + key, Recursive: true, WithVersions: true}
	for v := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if v.Err != nil {
			return v.Err
		}
		if v.Key == options.Prefix && v.VersionID != "" && (!v.IsLatest || v.IsDeleteMarker) {
			ids = append(ids, v.VersionID)
		}
	}
	for _, id := range slices.Backward(ids) { // the marker goes last, or the object would reappear
		if err := s.client.RemoveObject(ctx, s.bucket, options.Prefix, minio.RemoveObjectOptions{VersionID: id}); err != nil {
			return err
		}
	}
	return ctx.Err() // the iterator ends without an error when it is canceled
}
