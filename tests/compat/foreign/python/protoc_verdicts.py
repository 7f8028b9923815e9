"""Compiles .proto files with protoc, and compares each descriptor with Ottla's. Reads and writes JSON; see compat/schemas/protoc.ts."""
import base64
import difflib
import json
import os
import sys
import tempfile

import grpc_tools
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc

TOOLS = os.path.dirname(grpc_tools.__file__)
INCLUDES = ['-I.', '-I' + os.path.join(TOOLS, '_proto'), '-I' + os.path.dirname(TOOLS)]


def write(name, text):
    os.makedirs(os.path.dirname(name) or '.', exist_ok=True)
    with open(name, 'w', encoding='utf-8', newline='') as file:
        file.write(text)


def compiled(*flags):
    """Returns the files and None, or None and the error. protoc runs in a child process, because some input aborts it."""
    child = os.fork()
    if child == 0:
        os.dup2(os.open('errors', os.O_WRONLY | os.O_CREAT | os.O_TRUNC), 2)
        os._exit(protoc.main(['protoc', *INCLUDES, *flags, '-oout', 'default']))
    if os.waitpid(child, 0)[1] != 0:
        with open('errors', errors='replace') as file:
            return None, ''.join(line for line in file if 'warning:' not in line)[:400]
    with open('out', 'rb') as file:
        return descriptor_pb2.FileDescriptorSet.FromString(file.read()).file, None


def difference(files, ours):
    """Equal custom options can have different encodings, so they are decoded with their own types."""
    theirs = files[-1].SerializeToString()
    if theirs == ours:
        return None
    pool = descriptor_pool.DescriptorPool()
    if not any(file.name == descriptor_pb2.DESCRIPTOR.name for file in files):
        pool.AddSerializedFile(descriptor_pb2.DESCRIPTOR.serialized_pb)
    try:
        message_factory.GetMessages(files, pool)
    except TypeError:
        pass  # Python's runtime rejects some valid files. The options that they declare stay encoded.
    decode = message_factory.GetMessageClass(pool.FindMessageTypeByName('google.protobuf.FileDescriptorProto')).FromString
    both = [decode(theirs), decode(ours)]
    if len({one.SerializeToString(deterministic=True) for one in both}) == 1:
        return None
    lines = difflib.unified_diff(*(str(one).splitlines() for one in both), 'protoc', 'ottla', n=2, lineterm='')
    return '\n'.join(list(lines)[:30]) or None


def verdict(case):
    for reference in case['references']:
        write(reference['name'], reference['text'])
    write('default', case['text'])
    files, error = compiled('--include_imports', '--retain_options')
    if error is not None or case['descriptor'] is None:
        return {'error': error, 'difference': None, 'generated': None}
    # Generated code has no options with source retention.
    generated = compiled('--include_source_info')[0][0]
    generated.name = 'some/other_name.proto'
    return {
        'error': None,
        'difference': difference(files, base64.b64decode(case['descriptor'])),
        'generated': base64.b64encode(generated.SerializeToString()).decode(),
    }


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    json.dump([verdict(case) for case in json.load(sys.stdin)], sys.stdout)
