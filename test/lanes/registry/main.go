// Drives the registry with franz-go's client. Prints one line per check.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

func check(name string, holds bool, err error) {
	if holds && err == nil {
		fmt.Printf("ok    franz-go %s\n", name)
	} else {
		fmt.Printf("FAIL  franz-go %s: %v\n", name, err)
	}
}

func record(name, fields string) sr.Schema {
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)}
}

func main() {
	ctx := context.Background()
	client, err := sr.NewClient(sr.URLs(os.Args[1]))
	if err != nil {
		panic(err)
	}
	base, err := client.CreateSchema(ctx, "go/base", record("Base", ""))
	check("registers a schema", base.Version == 1, err)
	schema := record("User", `{"name":"base","type":"Base"}`)
	schema.References = []sr.SchemaReference{{Name: "Base", Subject: "go/base", Version: 1}}
	user, err := client.CreateSchema(ctx, "go-value", schema)
	check("registers a reference", user.ID > base.ID, err)
	found, err := client.LookupSchema(ctx, "go-value", schema)
	check("looks up a schema", found.ID == user.ID, err)
	text, err := client.SchemaTextByID(ctx, user.ID)
	check("reads by id", text == schema.Schema, err)
	users, err := client.SchemaReferences(ctx, "go/base", 1)
	check("lists referrers", len(users) == 1, err)
	verdict, err := client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "go-value", -1, record("Other", ""))
	check("gets the reasons of an incompatibility", !verdict.Is && len(verdict.Messages) == 1, err)
	levels := client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, "go-value")
	check("sets a level", levels[0].Level == sr.CompatFull, levels[0].Err)
	modes := client.SetMode(ctx, sr.ModeImport, "go-old")
	check("sets a mode", modes[0].Mode == sr.ModeImport, modes[0].Err)
	old, err := client.CreateSchemaWithIDAndVersion(ctx, "go-old", record("Old", ""), 5000, 3)
	check("imports a schema", old.ID == 5000 && old.Version == 3, err)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		versions, err := client.DeleteSubject(ctx, "go-value", how)
		check("deletes a subject", slices.Equal(versions, []int{1}), err)
	}
	var refusal *sr.ResponseError
	_, err = client.SchemaByID(ctx, user.ID)
	check("gets an error code", errors.As(err, &refusal) && refusal.ErrorCode == 40403, nil)
}
