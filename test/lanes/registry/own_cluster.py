"""A pytest plugin. The suite's fixture for a running cluster lacks the asynchronous client."""
import os

from confluent_kafka.schema_registry import AsyncSchemaRegistryClient
from tests.integration.cluster_fixture import ByoFixture

ByoFixture.async_schema_registry = lambda *_: AsyncSchemaRegistryClient({'url': os.environ['SR_URL']})
