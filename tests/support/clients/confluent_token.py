"""Arguments: bootstrap, CA (PEM), token, its expiry in seconds. Authenticates librdkafka with the token, and lists the topics."""

import sys

from confluent_kafka.admin import AdminClient

bootstrap, authority, token, end = sys.argv[1:5]
failures = []
client = AdminClient(
    {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": authority,
        "sasl.mechanism": "OAUTHBEARER",
        "oauth_cb": lambda _config: (token, float(end)),
        "error_cb": lambda error: failures.append(str(error)),
    }
)
client.poll(0)
try:
    print("\n".join(client.list_topics(timeout=5).topics))
except Exception as error:
    sys.exit(f"{error}: {failures}")
