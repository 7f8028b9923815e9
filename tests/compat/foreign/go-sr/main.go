// Writes and reads records with franz-go's package sr: `program URL`, where URL is that of the registry. The input and the output are
// those of tests/compat/schemas/foreign-programs.ts. The package sr has the REST client and the wire format. The codecs are the
// application's choice, and use only the schemas that sr has fetched.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"os"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

type work struct {
	Topic, Schema, Message, Bytes string
	Type                          sr.SchemaType
	Value                         json.RawMessage
	Imports                       []struct{ Name, Text string }
}

var (
	ctx    = context.Background()
	client = must(sr.NewClient(sr.URLs(os.Args[1])))
	header sr.ConfluentHeader
)

func main() {
	var given struct{ Write, Read []work }
	check(json.NewDecoder(os.Stdin).Decode(&given))
	output := map[string][]any{}
	for _, one := range given.Write {
		output["written"] = append(output["written"], map[string]any{"bytes": hex.EncodeToString(write(one)), "header": nil})
	}
	for _, one := range given.Read {
		output["read"] = append(output["read"], read(must(hex.DecodeString(one.Bytes))))
	}
	check(json.NewEncoder(os.Stdout).Encode(output))
}

func write(one work) []byte {
	schema := sr.Schema{Schema: one.Schema, Type: one.Type}
	for _, imported := range one.Imports {
		stored := must(client.CreateSchema(ctx, one.Topic+"/"+imported.Name, sr.Schema{Schema: imported.Text, Type: one.Type}))
		schema.References = append(schema.References, sr.SchemaReference{Name: imported.Name, Subject: stored.Subject, Version: stored.Version})
	}
	stored := must(client.CreateSchema(ctx, one.Topic+"-value", schema))
	var indexes []int
	body := []byte(one.Value)
	switch one.Type {
	case sr.TypeAvro:
		var value any
		check(json.Unmarshal(one.Value, &value))
		parsed := avroSchema(stored.Schema)
		body = must(avro.Marshal(parsed, avroValue(parsed, value)))
	case sr.TypeProtobuf:
		kind := must(protoFiles(stored.Schema).FindMessageByName(protoreflect.FullName(one.Message))).Descriptor()
		for at := protoreflect.Descriptor(kind); at.Parent() != nil; at = at.Parent() {
			indexes = append([]int{at.Index()}, indexes...)
		}
		message := dynamicpb.NewMessage(kind)
		check(protojson.Unmarshal(one.Value, message))
		body = must(proto.Marshal(message))
	}
	return append(must(header.AppendEncode(nil, stored.ID, indexes)), body...)
}

func read(bytes []byte) any {
	id, body, err := header.DecodeID(bytes)
	check(err)
	switch schema := must(client.SchemaByID(ctx, id)); schema.Type {
	case sr.TypeAvro:
		var value any
		check(avro.Unmarshal(avroSchema(schema), body, &value))
		return value
	case sr.TypeProtobuf:
		indexes, rest, err := header.DecodeIndex(body, 0)
		check(err)
		kind := must(compiler(schema).Compile(ctx, mainFile))[0].Messages().Get(indexes[0])
		for _, index := range indexes[1:] {
			kind = kind.Messages().Get(index)
		}
		message := dynamicpb.NewMessage(kind)
		check(proto.Unmarshal(rest, message))
		return json.RawMessage(must(protojson.Marshal(message)))
	default:
		return json.RawMessage(body)
	}
}

func referenced(schema sr.Schema) map[string]string {
	texts := map[string]string{}
	for _, reference := range schema.References {
		texts[reference.Name] = must(client.SchemaByVersion(ctx, reference.Subject, reference.Version)).Schema.Schema
	}
	return texts
}

func avroSchema(schema sr.Schema) avro.Schema {
	cache := &avro.SchemaCache{}
	for _, text := range referenced(schema) {
		must(avro.ParseWithCache(text, "", cache))
	}
	return must(avro.ParseWithCache(schema.Schema, "", cache))
}

// Converts the numbers of parsed JSON to the Go types that the Avro codec requires.
func avroValue(schema avro.Schema, value any) any {
	switch typed := schema.(type) {
	case *avro.RefSchema:
		return avroValue(typed.Schema(), value)
	case *avro.RecordSchema:
		fields := value.(map[string]any)
		for _, field := range typed.Fields() {
			fields[field.Name()] = avroValue(field.Type(), fields[field.Name()])
		}
	case *avro.MapSchema:
		entries := value.(map[string]any)
		for key, entry := range entries {
			entries[key] = avroValue(typed.Values(), entry)
		}
	}
	switch schema.Type() {
	case avro.Int:
		return int(value.(float64))
	case avro.Long:
		return int64(value.(float64))
	case avro.Float:
		return float32(value.(float64))
	}
	return value
}

const mainFile = "main.proto"

func compiler(schema sr.Schema) *protocompile.Compiler {
	texts := referenced(schema)
	texts[mainFile] = schema.Schema
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(texts)}
	return &protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
}

func protoFiles(schema sr.Schema) interface {
	FindMessageByName(protoreflect.FullName) (protoreflect.MessageType, error)
} {
	return must(compiler(schema).Compile(ctx, mainFile)).AsResolver()
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
