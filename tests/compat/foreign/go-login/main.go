// Arguments: topic, text, and the credentials as JSON (tests/compat/logins/sasl-fixture.ts). Produces the text, and prints
// the topic's contents. If authentication fails, prints the error and exits.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const wait = 20 * time.Second

type login struct {
	Bootstrap string  `json:"bootstrap"`
	Mechanism string  `json:"mechanism"`
	Ca        *string `json:"ca"`
	Username  string  `json:"username"`
	Password  string  `json:"password"`
	Token     string  `json:"token"`
}

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func run(topic, text, settings string) error {
	var credentials login
	if err := json.Unmarshal([]byte(settings), &credentials); err != nil {
		return err
	}
	options := []kgo.Opt{kgo.SeedBrokers(credentials.Bootstrap), kgo.SASL(credentials.mechanism()), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AllowAutoTopicCreation()}
	if credentials.Ca != nil {
		trusted, err := os.ReadFile(*credentials.Ca)
		if err != nil {
			return err
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(trusted)
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: pool}))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(text)}).FirstErr(); err != nil {
		return err
	}
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		isThere := false
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println(string(record.Value))
			isThere = isThere || string(record.Value) == text
		})
		if isThere {
			return nil
		}
	}
}

func (l login) mechanism() sasl.Mechanism {
	switch l.Mechanism {
	case "PLAIN":
		return plain.Auth{User: l.Username, Pass: l.Password}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: l.Username, Pass: l.Password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: l.Username, Pass: l.Password}.AsSha512Mechanism()
	default:
		return oauth.Auth{Token: l.Token}.AsMechanism()
	}
}
