"""A pytest plugin with the two files that kafka-python's source distribution omits.

Without test/__init__.py, "test" would name Python's own package. test/service.py starts brokers,
and the fixtures import it even if the broker is external.
"""

import os
import sys
import types

package = types.ModuleType("test")
package.__path__ = [os.path.abspath("test")]

service = types.ModuleType("test.service")
service.ExternalService = lambda _host, _port: None
service.SpawnedService = None

sys.modules.update({"test": package, "test.service": service})
