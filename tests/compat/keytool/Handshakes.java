import java.io.File;
import java.io.IOException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.HexFormat;
import javax.net.ssl.*;

/**
 * Usage: Handshakes PORT,PORT… KEYSTORE…. For each keystore, prints whether Java trusts its certificate with trust.jks, and how many
 * connections the brokers on 127.0.0.1 admit. Each broker gets a new and a resumed session of each TLS version.
 */
public class Handshakes {
  static final char[] PASSWORD = "secret".toCharArray();
  static final byte[] API_VERSIONS = HexFormat.of().parseHex("0000000a0012000000000001ffff");

  public static void main(String[] args) throws Exception {
    var trust = TrustManagerFactory.getInstance("PKIX");
    trust.init(KeyStore.getInstance(new File("trust.jks"), PASSWORD));
    for (String name : Arrays.copyOfRange(args, 1, args.length)) {
      var store = KeyStore.getInstance(new File(name), PASSWORD);
      var keys = KeyManagerFactory.getInstance("SunX509");
      keys.init(store, PASSWORD);
      int admitted = 0, tried = 0;
      for (String version : new String[] {"TLSv1.2", "TLSv1.3"}) {
        var context = SSLContext.getInstance(version);
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        for (String port : args[0].split(",")) {
          for (int round = 0; round < 2; round++, tried++) if (isAdmitted(context, Integer.parseInt(port))) admitted++;
        }
      }
      System.out.printf("%s: Java trusts it: %b; admitted: %d of %d%n", name, isTrusted(trust, store), admitted, tried);
    }
  }

  static boolean isTrusted(TrustManagerFactory trust, KeyStore store) throws Exception {
    var chain = store.getCertificateChain("key");
    try {
      var manager = (X509TrustManager) trust.getTrustManagers()[0];
      manager.checkClientTrusted(Arrays.copyOf(chain, chain.length, X509Certificate[].class), "RSA");
      return true;
    } catch (CertificateException rejected) {
      return false;
    }
  }

  static boolean isAdmitted(SSLContext context, int port) {
    try (var socket = context.getSocketFactory().createSocket("127.0.0.1", port)) {
      socket.setSoTimeout(10_000);
      socket.getOutputStream().write(API_VERSIONS);
      return socket.getInputStream().read() >= 0;
    } catch (IOException rejected) {
      return false;
    }
  }
}
