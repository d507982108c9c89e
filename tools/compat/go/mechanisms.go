// Produces to a secure node for a few seconds. Usage: mechanisms CLIENT MECHANISM JSON.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"
)

const mechanismsTopic = "mechanisms"

type access struct {
	Bootstrap, Authority, Certificate, Key, User, Password, Token string
	Seconds                                                       int
	IsDelegated                                                   bool
}

func orPanic[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func tlsConfig(how string, given access) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(orPanic(os.ReadFile(given.Authority)))
	if how == "SSL" {
		own := orPanic(tls.LoadX509KeyPair(given.Certificate, given.Key))
		config.Certificates = []tls.Certificate{own}
	}
	return config
}

func franzSender(how string, given access) func() {
	options := []kgo.Opt{kgo.SeedBrokers(given.Bootstrap), kgo.DialTLSConfig(tlsConfig(how, given))}
	if how != "SSL" {
		login := scram.Auth{User: given.User, Pass: given.Password, IsToken: given.IsDelegated}
		options = append(options, kgo.SASL(map[string]sasl.Mechanism{
			"SCRAM-SHA-256": login.AsSha256Mechanism(),
			"SCRAM-SHA-512": login.AsSha512Mechanism(),
			"PLAIN":         plain.Auth{User: given.User, Pass: given.Password}.AsMechanism(),
			"OAUTHBEARER":   oauth.Auth{Token: given.Token}.AsMechanism(),
		}[how]))
	}
	client := orPanic(kgo.NewClient(options...))
	return func() {
		record := &kgo.Record{Topic: mechanismsTopic, Value: []byte("hello")}
		orPanic(client.ProduceSync(context.Background(), record).First())
	}
}

// Adapts xdg-go/scram for sarama, which has no SCRAM implementation.
type saramaScram struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

func (s *saramaScram) Begin(user, password, actsAs string) error {
	client, err := s.hash.NewClient(user, password, actsAs)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

type saramaToken string

func (token saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(token)}, nil
}

func saramaSender(how string, given access) func() {
	config := saramaConfig(sarama.MaxVersion)
	config.Net.TLS.Enable, config.Net.TLS.Config = true, tlsConfig(how, given)
	if how != "SSL" {
		hashes := map[string]xdg.HashGeneratorFcn{
			"SCRAM-SHA-256": xdg.SHA256, "SCRAM-SHA-512": xdg.SHA512,
		}
		login := &config.Net.SASL
		login.Enable, login.Mechanism = true, sarama.SASLMechanism(how)
		login.User, login.Password = given.User, given.Password
		login.TokenProvider = saramaToken(given.Token)
		login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
			return &saramaScram{hash: hashes[how]}
		}
	}
	producer := orPanic(sarama.NewSyncProducer([]string{given.Bootstrap}, config))
	return func() {
		record := &sarama.ProducerMessage{Topic: mechanismsTopic, Value: sarama.StringEncoder("hello")}
		if _, _, err := producer.SendMessage(record); err != nil {
			panic(err)
		}
	}
}

func runMechanism(client, how, text string) {
	var given access
	if err := json.Unmarshal([]byte(text), &given); err != nil {
		panic(err)
	}
	senders := map[string]func(string, access) func(){"franz-go": franzSender, "sarama": saramaSender}
	send := senders[client](how, given)
	for range given.Seconds * 10 {
		send()
		time.Sleep(100 * time.Millisecond)
	}
}
