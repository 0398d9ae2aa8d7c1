#!/bin/sh
# Creates certificates and keys in the current directory, in the forms that tls_forms.rs compares.
set -eu

key() {
    case $2 in
    rsa*) openssl genrsa -traditional -out "$1.key" "${2#rsa}" ;;
    ed25519) openssl genpkey -algorithm ed25519 -out "$1.key" ;;
    # SEC 1, after an EC PARAMETERS block.
    *) openssl ecparam -genkey -name "$2" -out "$1.key" ;;
    esac
}

# issue NAME KEY ISSUER EXTENSIONS [OPTION...]: without extensions the certificate is of version 1.
issue() {
    name=$1 issuer=$3 extensions=$4
    key "$name" "$2"
    shift 4
    if [ "$issuer" = "$name" ]; then
        set -- -signkey "$name.key" "$@"
    else
        set -- -CA "$issuer.crt" -CAkey "$issuer.key" "$@"
    fi
    if [ -n "$extensions" ]; then
        echo "$extensions" | tr ' ' '\n' >extensions
        set -- -extfile extensions "$@"
    fi
    openssl req -new -key "$name.key" -subj "/CN=${subject:-$name}" | openssl x509 -req -days 30 -out "$name.crt" "$@"
}

ec=prime256v1
ca=basicConstraints=critical,CA:TRUE
here=subjectAltName=IP:127.0.0.1

issue ca $ec ca $ca
issue v1-ca rsa2048 v1-ca ''
issue middle secp384r1 ca $ca
issue limited $ec ca "$ca nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0"
(subject=ca && issue forged $ec forged $ca)
issue p521-ca secp521r1 p521-ca $ca
(subject=p521-ca && issue forged-p521 secp521r1 forged-p521 $ca)
cat v1-ca.crt ca.crt >bundle.crt

issue plain $ec ca $here
issue p384 secp384r1 ca $here
issue p521 secp521r1 ca $here
issue ed25519 ed25519 ca $here
issue rsa rsa2048 v1-ca $here -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest
issue rsa1024 rsa1024 ca $here
issue v1 $ec ca ''
issue chain $ec middle $here
issue self $ec self "$ca $here"
issue ca-true $ec middle "$ca $here"
issue any-usage $ec ca "$here extendedKeyUsage=anyExtendedKeyUsage"
issue policy $ec ca "$here certificatePolicies=critical,1.2.3.4"
issue names $ec ca subjectAltName=DNS:a_b.example,DNS:*.internal,DNS:LocalHost
issue for-clients $ec ca "$ca $here extendedKeyUsage=clientAuth"
issue for-servers $ec ca "$here extendedKeyUsage=serverAuth"
issue critical $ec ca "$here 1.2.3.4=critical,ASN1:NULL"
issue expired $ec expired "$ca $here" -days -1
issue elsewhere $ec elsewhere "$ca subjectAltName=IP:127.0.0.2"
issue sha1 $ec v1-ca $here -sha1
issue sha512 $ec ca $here -sha512
issue sha512-of-p384 $ec middle $here -sha512
for hash in sha256 sha384 sha512; do
    issue "$hash-of-p521" $ec p521-ca $here "-$hash"
done
issue of-forged $ec forged "$ca $here"
issue of-leaf $ec plain "$ca $here"
issue of-v1 $ec v1 "$ca $here"
issue of-limited $ec limited "$ca $here"
issue old-ca $ec old-ca $ca -days -1
issue pinned $ec pinned "basicConstraints=CA:FALSE $here"
issue short-ca $ec short-ca $ca,pathlen:0
issue too-deep $ec short-ca $ca
issue client-ca $ec client-ca "$ca extendedKeyUsage=clientAuth"
issue no-signer $ec ca "$ca keyUsage=digitalSignature"
issue old-middle $ec ca $ca -days -1
issue local-ca $ec ca "$ca nameConstraints=critical,permitted;IP:127.0.0.0/255.0.0.0"
for signer in old-ca pinned too-deep client-ca no-signer old-middle local-ca limited; do
    issue "under-$signer" $ec $signer $here
    cat "$signer.crt" >>"under-$signer.crt"
done
cp chain.crt no-chain.crt
cp chain.key no-chain.key
cat middle.crt >>chain.crt
cat middle.crt >>ca-true.crt
cat forged.crt >>of-forged.crt
cat plain.crt >>of-leaf.crt
cat v1.crt >>of-v1.crt
cat limited.crt >>of-limited.crt

openssl pkey -in rsa.key -out rsa-pkcs8.key
openssl pkey -in plain.key -out pkcs8.key
openssl pkey -in p521.key -out p521-pkcs8.key
openssl ec -in plain.key -no_public -out no-point.key
openssl pkcs8 -topk8 -nocrypt -in no-point.key -out no-point-pkcs8.key
sed 's/RSA PRIVATE/PRIVATE/' rsa.key >mislabeled.key
cat plain.key plain.crt >combined.crt
cp combined.crt combined.key
